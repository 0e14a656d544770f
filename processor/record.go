// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/topic"

// A Record is one event that passes through a topology.
type Record[K, V any] struct {
	Key       K
	Value     V
	Timestamp int64    // event time, ms since the Unix epoch
	Headers   []Header // shared with other records, so never change them in place
}

// A Header is one header of a record, with the fields Key and Value. A nil Value is a null.
type Header = topic.Header

// Headers is a []Header with the methods Get, Text, With and Without. Get and Text read the last header with a given
// name. With and Without return copies, so other branches of the topology see no change.
//
//	r.Headers = processor.Headers(r.Headers).With("region", []byte("north"))
type Headers = topic.Headers
