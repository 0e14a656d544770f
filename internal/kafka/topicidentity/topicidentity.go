// SPDX-License-Identifier: Apache-2.0

// Package topicidentity tells a topic from an earlier one of the same name on clusters without topic ids.
//
// Whoever stores a position in a partition stores a witness with it: the offset and the checksum of a record that it has
// seen there. If the partition has another record at that offset later, or ends before it, the position is void.
package topicidentity

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Record is a witness. The zero value is none.
type Record struct {
	Offset int64  `json:"offset"`
	Sum    uint64 `json:"sum,string"`
}

// A header is a record's header, in any package's type.
type header = struct {
	Key   string
	Value []byte
}

// Of returns the witness of a record. Its sum is stored, so the way to compute it never changes.
func Of[H ~header](offset, timestamp int64, key, value []byte, headers []H) Record {
	var sum xxhash.Digest
	sum.Reset()
	number := func(n int64) { _, _ = sum.Write(binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(n))) }
	field := func(b []byte) {
		number(int64(len(b)))
		_, _ = sum.Write(b) // it never fails
	}
	number(max(timestamp, -1))
	field(key)
	field(value)
	for _, h := range headers {
		field([]byte(header(h).Key))
		field(header(h).Value)
	}
	return Record{offset, max(sum.Sum64(), 1)}
}

// OfFetched is [Of] for a record of the client.
func OfFetched(r *kgo.Record) Record {
	return Of(r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)
}

// IsZero reports whether there is no witness.
func (w Record) IsZero() bool { return w.Sum == 0 }

// A Finding is what a partition has at an offset.
type Finding struct {
	Status Status
	Record Record // if it is Present
}

// A Status says whether a partition has a record.
type Status int

const (
	// Present is for a record that is there. It may be aborted, or the marker of a transaction.
	Present Status = iota
	// Deleted is for an offset before the start of the log.
	Deleted
	// Compacted is for an offset within the log that has no record.
	Compacted
	// Beyond is for an offset that the log has not reached.
	Beyond
)

// Refutes reports whether the log is certainly not the one in which w was seen.
func (f Finding) Refutes(w Record) bool {
	return f.Status == Beyond || f.Status == Present && f.Record != w
}
