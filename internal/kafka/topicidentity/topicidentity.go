// SPDX-License-Identifier: Apache-2.0

// Package topicidentity detects that a topic was deleted and created again, on clusters without topic ids.
//
// A consumer that stores a position in a partition also stores a witness: the offset and the checksum of a record that
// it has read there. If the partition later has another record at that offset, or ends before it, the position is
// invalid.
package topicidentity

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Record is a witness: the offset and the checksum of a record. The zero value means none.
type Record struct {
	Offset int64  `json:"offset"`
	Sum    uint64 `json:"sum,string"`
}

// A header is a record's header, in any package's type.
type header = struct {
	Key   string
	Value []byte
}

// Of returns the witness of a record. The sum is stored, so its computation must never change.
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

// OfFetched is [Of] for a franz-go record.
func OfFetched(r *kgo.Record) Record {
	return Of(r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)
}

// IsZero reports whether there is no witness.
func (w Record) IsZero() bool { return w.Sum == 0 }

// A Finding is the result of looking up an offset in a partition.
type Finding struct {
	Status Status
	Record Record // set if Status is Present
}

// A Status says whether a partition has a record at an offset.
type Status int

const (
	// Present means that the record exists. It may be aborted, or a transaction marker.
	Present Status = iota
	// Deleted means that the offset is before the start of the log.
	Deleted
	// Compacted means that the offset is within the log but has no record.
	Compacted
	// Beyond means that the log has not reached the offset.
	Beyond
)

// Refutes reports whether the finding proves that the log is not the one from which the witness w was taken.
func (f Finding) Refutes(w Record) bool {
	return f.Status == Beyond || f.Status == Present && f.Record != w
}
