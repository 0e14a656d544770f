// SPDX-License-Identifier: Apache-2.0

// Package cluster makes a broker a member of a cluster. It drives the state machine of package quorum: it runs the
// node, carries its messages over the mesh, and publishes its updates to a [meta.Store].
//
// A [Member] has two goroutines. One owns the node and blocks only on its own disk. The other publishes metadata
// images, which may take long, because watchers open and remove logs.
package cluster
