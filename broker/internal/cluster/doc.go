// SPDX-License-Identifier: Apache-2.0

// Package cluster makes a broker a member of a cluster. It runs a [quorum.Node], which is the state machine that
// replicates the metadata with Raft. It carries the node's messages over the connections of package mesh, and publishes
// each new version of the metadata (an image) to a [meta.Store].
//
// A [Member] has two goroutines. One owns the node and blocks only on its own disk. The other publishes the images.
// Publishing may take long, because the store's watchers open and remove logs.
package cluster
