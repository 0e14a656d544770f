// SPDX-License-Identifier: Apache-2.0

// Package cluster makes a broker a member of a cluster. It is the shell of package quorum: it runs the node, carries
// its messages over the mesh, and turns its updates into a [meta.Store].
//
// A [Member] has two goroutines. One owns the node and waits for nothing but its own disk. The other publishes
// images, which may take long, since watchers open and remove logs.
package cluster
