// SPDX-License-Identifier: Apache-2.0

// Package mirror maintains a broker's mirror topics: copies of another cluster's topics, with the same offsets.
//
// A mirror's only stored state is its topic's configs (package mirrors) and its logs. The position of a partition is
// its log end offset.
//
// The leader of a partition fetches from the source as a consumer does, including open transactions: route.go finds the
// source's leader, fetcher.go fetches from it, and cursor.go applies the response. Followers copy their leader as for
// any topic. Whenever a partition looks up its source leader again, it fetches its last batch again and compares the
// source's version with its own. If they differ, the source has lost records, and mirroring of the topic stops.
//
// One broker of a cluster leads the mirroring. It creates topics and partitions, and copies configs (topics.go), ACLs
// (acls.go) and committed offsets (offsets.go). It also promotes mirror topics to ordinary topics (promote.go). Each of
// these steps is idempotent, so it is harmless if two brokers briefly both believe that they lead.
package mirror
