// SPDX-License-Identifier: Apache-2.0

// Package mirror keeps the mirror topics of a broker: copies of another cluster's topics, with equal offsets.
//
// All that is stored of a mirror is in the configs of its topic (package mirrors) and in its logs. The position of a
// partition is its log end offset.
//
// The leader of a partition fetches it as a consumer does, open transactions included: route.go finds the source's
// leader, fetcher.go asks it, and cursor.go applies the answer. Followers copy their leader as for any topic. Whenever
// a partition finds a leader anew, it fetches its last batch again and compares the two. If they differ, the source
// has lost records, and the topic stops.
//
// One broker of a cluster leads the mirror. It creates topics and partitions and copies configs (topics.go), ACLs
// (acls.go) and committed offsets (offsets.go), and moves promotions on once all partitions are ready (promote.go). Each
// of these steps may be done twice, so two brokers may believe for a moment that they lead.
package mirror
