// SPDX-License-Identifier: Apache-2.0

// Package takeover turns what a Kafka Streams application has left in a cluster into what an instance of ours would have
// left. It runs before an instance joins its group, so the rest of the engine knows nothing of Java.
//
//	takeover.go     waits until Java has gone, and holds the group, which keeps Java and other instances out
//	inspect.go      compares Java's internal topics with the plan, and changes nothing
//	rows.go         reads each row with the program's serdes, and finds the times of the steps
//	repartition.go  looks at the records that Java has not read
//	adopt.go        makes and configures topics, and fills the changelogs that Java did without
//	offsets.go      commits Java's offsets again, with metadata of ours
//
// An application is Java's as long as one of its offsets has Java's metadata. That is replaced last, and each step before
// can be repeated: after a crash the next start begins again.
package takeover
