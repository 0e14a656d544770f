// SPDX-License-Identifier: Apache-2.0

package window

// EmitMode says when an aggregation emits its results.
type EmitMode uint8

// The emit modes.
const (
	// OnUpdate emits the new result with every record, like Kafka Streams without its record cache.
	OnUpdate EmitMode = iota
	// OnCommit emits the latest result of each changed key once per commit, like Kafka Streams with a record cache that
	// never evicts. The intermediate results depend on when the commits happen. The last result of each key does not.
	OnCommit
	// OnClose emits the final result of a window once, when the window has closed (KIP-825). It applies only to
	// windows.
	OnClose
)
