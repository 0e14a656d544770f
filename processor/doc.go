// SPDX-License-Identifier: Apache-2.0

// Package processor defines and runs applications. A [Topology] is the graph of operators, which packages kstream and
// ktable build. [Start] runs it with a [Config] and returns an [App], one running instance. Package testdriver runs a
// topology in a test.
//
// If a record cannot be decoded, processed or written, a [Policy] of the operator or of the application decides what
// happens. Custom operators use a [Context] to forward records and set timers, and keep state in stores that [AddRows]
// or [AddStore] adds.
//
// By default every input record affects state and results exactly once, see [Guarantee]. The records of a partition are
// processed in order. Committed state is in changelog topics, so it survives the loss of the process and of its disk.
package processor
