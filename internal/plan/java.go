// SPDX-License-Identifier: Apache-2.0

package plan

// Java says how a store relates to the one that Kafka Streams has in its place. The zero value is a store with rows in a
// form of our own, which cannot be taken over.
type Java struct {
	// Same says that the two changelogs have the same records.
	Same bool
	// Optional says that the store may begin empty beside the rows of Kafka Streams.
	Optional bool
	// Source is the topic whose records are the rows, byte for byte. Kafka Streams may have no changelog beside it.
	Source string
	// Advance is the time in ms between the starts of an aggregation's windows, 1 if it varies. 0: another store.
	Advance int64
}

// Emitted returns the name under which an aggregation observes the time up to which it has sent closed windows on. No name
// of a step has a space.
func Emitted(store string) string { return store + " emitted" }
