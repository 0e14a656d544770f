// SPDX-License-Identifier: Apache-2.0

// Package rowdiff joins the results of two versions of an application on disk, and decides for each row whether it
// differs.
//
// The two versions cannot be stopped at the same point. So the new version's results come in two parts: the settled
// ones, whose input the deployed version has certainly processed, and the unsettled ones, whose input it may have
// processed. An unsettled result can match a deployed one, but the deployed version need not have it.
package rowdiff

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"iter"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// An Origin says who wrote a record, and when.
type Origin uint8

// The origins. The last two only excuse differences, because the moment at which a window closes can vary.
const (
	Deployed      Origin = iota // the deployed version, up to the cut
	Settled                     // the new version
	Unsettled                   // the new version
	DeployedLater               // the deployed version, after the cut
	Finishing                   // the new version, when it closes its open windows
	origins
)

// A Mode defines the rows of a result.
type Mode uint8

// The modes.
const (
	Records      Mode = iota // a multiset of records, each with its key, timestamp and value
	Last                     // the last value of each key
	Latest                   // the value of each key that has the highest timestamp
	PerPartition             // the last value of each key in each partition
)

// A Record is a record of a topic or a changelog. Nil is a null.
type Record struct {
	Key, Value []byte
	Timestamp  int64
	Partition  int32
}

// An Outcome is the verdict on a row. Package trial explains each.
type Outcome uint8

// The outcomes.
const (
	Equal Outcome = iota
	Changed
	Missing
	Added
	Pending
	Outside
	Duplicate
)

// A Visit receives the verdict on a row, and the row of each version if it is a difference.
type Visit func(o Outcome, deployed, tried *Record) error

// Rules define how one result is compared. All functions are required.
type Rules struct {
	Mode Mode
	// Canonical returns equal bytes for values with the same meaning.
	Canonical func(value []byte) []byte
	// From and Until are the range of timestamps, without Until.
	From, Until int64
	// OpenFrom is the timestamp from which a deployed row may be an update that the new version has skipped.
	OpenFrom int64
	// Expired reports whether a key's row may have expired on either side.
	Expired func(key []byte) bool
	// Deleted reports whether retention may have deleted a record on the deployed side.
	Deleted func(*Record) bool
	// Repeats is true if the deployed version may write a record more than once.
	Repeats bool
}

// A Join collects the records of one result. Joins with different numbers can share a backing store.
type Join struct {
	Rules
	base   statestore.BackingStore
	number uint32
	writes statestore.Writes
	added  uint64
}

// New returns an empty Join.
func New(base statestore.BackingStore, number uint32, rules Rules) *Join {
	return &Join{Rules: rules, base: base, number: number}
}

const (
	batchBytes  = 1 << 20
	digestBytes = 16
)

// An entry is a Record in the backing store, where the records of a row are adjacent:
//
//	key    number | escaped(nullable(key)) | timestamp or partition or 0 | digest, in the mode Records | origin | order
//	value  timestamp | partition | nullable(value)
//
// The order is the same for records that replace each other.
type entry struct {
	Record
	row, digest []byte // parts of the entry's key
	origin      Origin
}

// Add adds a record, which it copies. The records of a partition must come in their order.
func (j *Join) Add(origin Origin, r Record) error {
	key := binary.BigEndian.AppendUint32(make([]byte, 0, len(r.Key)+48), j.number)
	key = keyenc.AppendEscaped(key, appendNullable(nil, r.Key))
	var place, order int64
	switch j.added++; {
	case j.Mode == Records || origin >= DeployedLater:
		order = int64(j.added)
	case j.Mode == Latest:
		order = r.Timestamp
	}
	switch j.Mode {
	case Records:
		place = r.Timestamp
	case PerPartition:
		place = int64(r.Partition)
	case Last, Latest:
	}
	if key = keyenc.AppendTime(key, place); j.Mode == Records {
		digest := sha256.Sum256(j.meaning(r.Value))
		key = append(key, digest[:digestBytes]...)
	}
	value := binary.BigEndian.AppendUint32(keyenc.AppendTime(make([]byte, 0, len(r.Value)+13), r.Timestamp), uint32(r.Partition))
	j.writes.Put(keyenc.AppendTime(append(key, byte(origin)), order), appendNullable(value, r.Value))
	if j.writes.Bytes() < batchBytes {
		return nil
	}
	return j.Flush()
}

// meaning returns bytes that are equal for equal values.
func (j *Join) meaning(value []byte) []byte {
	if value == nil {
		return nil
	}
	return append([]byte{1}, j.Canonical(value)...)
}

// Flush writes the added records, and frees their memory.
func (j *Join) Flush() error {
	defer func() { j.writes = statestore.Writes{} }()
	return j.base.Apply(&j.writes, statestore.Header{})
}

// Compare visits all rows, in the order of their keys.
func (j *Join) Compare(ctx context.Context, visit Visit) error {
	if err := j.Flush(); err != nil {
		return err
	}
	it, err := j.base.Iterate(binary.BigEndian.AppendUint32(nil, j.number), binary.BigEndian.AppendUint32(nil, j.number+1), statestore.Forward)
	if err != nil {
		return err
	}
	entries := func(yield func(*entry) bool) {
		for err == nil && it.Next() {
			var e *entry
			if e, err = parse(bytes.Clone(it.Key()), bytes.Clone(it.Value())); err != nil || !yield(e) {
				return
			}
			err = context.Cause(ctx)
		}
	}
	return errors.Join(j.judge(entries, visit), err, it.Err(), it.Close())
}

// A judge decides on the entries of one row at a time, in bounded memory.
type judge interface {
	add(*entry) error
	end() error
}

func (j *Join) judge(entries iter.Seq[*entry], visit Visit) error {
	var row judge = &tableRow{Join: j, visit: visit}
	if j.Mode == Records {
		row = &streamRows{Join: j, visit: visit}
	}
	var last []byte
	for e := range entries {
		if !bytes.Equal(e.row, last) {
			if err := row.end(); err != nil {
				return err
			}
		}
		if err := row.add(e); err != nil {
			return err
		}
		last = e.row
	}
	return row.end()
}

func parse(key, value []byte) (*entry, error) {
	recordKey, rest, err := keyenc.Unescape(nil, key[4:])
	if err != nil {
		return nil, err
	}
	r := Record{Key: nullable(recordKey), Value: nullable(value[12:]), Timestamp: keyenc.Time(value), Partition: int32(binary.BigEndian.Uint32(value[8:]))}
	return &entry{Record: r, row: key[:len(key)-len(rest)+8], digest: rest[8 : len(rest)-9], origin: Origin(rest[len(rest)-9])}, nil
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(append(dst, 1), b...)
}

func nullable(b []byte) []byte {
	if b[0] == 0 {
		return nil
	}
	return b[1:]
}
