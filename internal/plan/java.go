// SPDX-License-Identifier: Apache-2.0

package plan

// Java describes how a store relates to the corresponding store of Kafka Streams. The zero value is a store with a row
// format of its own, whose state cannot be taken over from Kafka Streams.
type Java struct {
	// Same is true if the two changelogs have the same records.
	Same bool
	// Optional is true if the store may start empty when the other stores are taken over.
	Optional bool
	// Source is the topic whose records equal the store's rows, byte for byte. Kafka Streams may use that topic in
	// place of a changelog.
	Source string
	// Advance is the time in ms between the starts of an aggregation's windows: 1 if it varies, 0 for a store that
	// belongs to no windowed aggregation.
	Advance int64
}

// Emitted returns the name of a time that an aggregation commits: closed windows up to that time have been emitted. The
// name contains a space, so it cannot collide with the name of an operator.
func Emitted(store string) string { return store + " emitted" }
