// SPDX-License-Identifier: Apache-2.0

// Package takeover converts the topics and offsets of a Kafka Streams application ("Java" below) into the ones that a
// Millrace instance would have left. It runs before an instance joins its group, so the rest of the engine knows
// nothing about Kafka Streams.
//
//	takeover.go     waits until Java has stopped, and locks the group against Java and other instances
//	inspect.go      compares Java's internal topics with the plan, without changing anything
//	rows.go         decodes each row with the program's serdes, and finds the operators' event times
//	repartition.go  checks the records that Java has not consumed
//	adopt.go        creates and configures topics, and fills the changelogs that Java did not have
//	offsets.go      commits Java's offsets again, with Millrace's metadata
//
// An application counts as Java's while any of its offsets has Java's metadata. The metadata is replaced last, and
// every earlier step can be repeated, so after a crash the next start simply begins again.
package takeover
