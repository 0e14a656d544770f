// SPDX-License-Identifier: Apache-2.0

// Package kstream is the DSL for streams. A [KStream] is a sequence of events. Each call in a chain adds an operator to
// the topology, and all types are inferred from the topics and the functions.
//
//	kstream.From(t, Lines).
//		FlatMapValues(strings.Fields).
//		GroupBy("by-word", func(_ topic.NoKey, word string) string { return word }).
//		Count("counts").
//		To(Counts)
//
// The operations have the semantics of the Kafka Streams operations of the same name.
//
// # Concurrency
//
// Records reach an operator one at a time, in partition order. One goroutine at a time runs a task, but the tasks of an
// application run concurrently, so the functions that you pass to operators must not share state without a lock. They
// must not modify the headers of a record, or the bytes of a key or value that they receive.
//
// # Nulls
//
// A value that may be absent is an [opt.V]. A topic of opt.V[V] passes nulls to the program. For a null in a topic of a
// plain type, see [From].
package kstream
