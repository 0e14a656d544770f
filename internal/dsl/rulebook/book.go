// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"encoding/json/v2"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A Book is the global store of a topic of rules. One goroutine writes it, and any may read its committed rows.
type Book struct {
	*statestore.KeyValueCore
	rows    *statestore.KeyValueStore[string, []byte]
	compile func(Source) error
	changes atomic.Int64 // one more than the offset of the last change, which may not be committed yet
	tallies sync.Map     // of *Tally, by rule name
}

// The store has three kinds of rows, whose values are JSON. Numbers in keys are padded, so that they sort.
const (
	entryRows  = "rule/"   // name -> Entry
	holdsRows  = "holds/"  // name, 0, time -> the Version that holds from that time to the time of the next row
	changeRows = "change/" // offset -> change
)

func holdsKey(name string, from int64) string {
	return fmt.Sprintf("%s%s\x00%019d", holdsRows, name, from)
}
func changeKey(offset int64) string { return fmt.Sprintf("%s%019d", changeRows, offset) }

// An Entry is the outcome of a rule's records so far.
type Entry struct {
	Offset   int64      `json:"offset"`            // of the last record
	Highest  int64      `json:"highest"`           // the highest version number that is used up: see [Book.judge]
	Latest   *Version   `json:"latest,omitzero"`   // the last accepted record
	Rejected *Rejection `json:"rejected,omitzero"` // set if the last record was rejected
}

// A Rejection is a record that was not accepted.
type Rejection struct {
	Timestamp int64  `json:"timestamp"`
	Value     string `json:"value"`
	Reason    string `json:"reason"`
}

// A change tells cursors that a rule has a new version.
type change struct {
	Offset int64  `json:"offset"`
	Name   string `json:"name"`
	From   int64  `json:"from"`
}

// openBook opens a book. Which rules it accepts depends on the program, which dialect describes. The dialect is part of
// the store's format, so a program with another one reads the topic again.
func openBook(name, dialect string, compile func(Source) error, base statestore.BackingStore, o statestore.Options) *Book {
	values := serde.Serde[[]byte]{Name: "rules(" + dialect + ")", Append: serde.Bytes.Append, Decode: serde.Bytes.Decode}
	rows := statestore.OpenKeyValue(name, serde.String, values, base, o)
	return &Book{KeyValueCore: statestore.KeyValueCoreOf(statestore.CoreOf(rows)), rows: rows, compile: compile}
}

// Check returns the reason why the book would reject a record now, or nil.
func (b *Book) Check(name string, value []byte) error {
	e, err := entryOf(b.rows.Committed().Get, name)
	if err == nil {
		_, err = b.judge(name, value, 0, e.Highest)
	}
	return err
}

// judge returns the version that a record defines, and the reason to reject it, if any. A well-formed record uses up its
// number even if it does not compile. A later program may accept it, and that must not displace the records after it.
func (b *Book) judge(name string, value []byte, timestamp, previous int64) (Version, error) {
	v, err := parse(name, value, timestamp, previous)
	if err == nil && v.Pattern != "" {
		err = b.compile(v.Source)
	}
	return v, err
}

// apply enters a record of the topic. It returns the rejection if the record is rejected.
func (b *Book) apply(name string, value []byte, timestamp, offset int64) (*Rejection, error) {
	e, err := entryOf(b.rows.Get, name)
	if err != nil || offset <= e.Offset { // records are read again after a crash
		return nil, err
	}
	v, reason := b.judge(name, value, timestamp, e.Highest)
	if reason != nil {
		e.Rejected = &Rejection{timestamp, printable(string(value), maxValueBytes), printable(reason.Error(), maxValueBytes)}
	} else {
		e.Latest, e.Rejected = &v, nil
		if err := b.schedule(v, timestamp, offset); err != nil {
			return nil, err
		}
	}
	e.Offset, e.Highest = offset, max(e.Highest, v.Version)
	return e.Rejected, b.put(entryKey(name), e, timestamp)
}

// schedule lets v hold from its time on. Earlier versions that would start at that time or later never hold.
func (b *Book) schedule(v Version, timestamp, offset int64) error {
	later := b.rows.Range(opt.Some(holdsKey(v.Name, v.From)), opt.Some(holdsKey(v.Name, math.MaxInt64)), statestore.Forward)
	for key := range later.Seq() {
		if err := b.rows.Delete(key, timestamp); err != nil {
			return err
		}
	}
	if err := later.Err(); err != nil {
		return err
	}
	if err := b.put(holdsKey(v.Name, v.From), v, timestamp); err != nil {
		return err
	}
	b.changes.Store(offset + 1)
	return b.put(changeKey(offset), change{offset, v.Name, v.From}, timestamp)
}

// entryKey also has a key for an invalid name, so that the author finds the rejection.
func entryKey(name string) string { return entryRows + printable(name, maxNameBytes+1) }

// printable returns the start of text as valid UTF-8.
func printable(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "\uFFFD")
}

func entryOf(get func(string) ([]byte, int64, bool, error), name string) (Entry, error) {
	e := Entry{Offset: -1}
	row, _, ok, err := get(entryKey(name))
	if ok {
		err = json.Unmarshal(row, &e)
	}
	return e, err
}

func (b *Book) put[T any](key string, value T, timestamp int64) error {
	row, err := json.Marshal(value, json.Deterministic(true))
	if err != nil {
		return err
	}
	return b.rows.Put(key, row, timestamp)
}

// scan passes the committed rows from first to last to fn, until fn returns false.
func (b *Book) scan[T any](first, last string, order statestore.Order, fn func(key string, value T) bool) error {
	rows := b.rows.Committed().Range(opt.Some(first), opt.Some(last), order)
	for key, row := range rows.Seq() {
		var value T
		if err := json.Unmarshal(row, &value); err != nil {
			return fmt.Errorf("row %q of store %q: %w", key, b.Name(), err)
		}
		if !fn(key, value) {
			break
		}
	}
	return rows.Err()
}

// entries passes each rule's entry to fn, in order of name.
func (b *Book) entries(fn func(name string, e Entry)) error {
	return b.scan(entryRows, entryRows+"\xff", statestore.Forward, func(key string, e Entry) bool {
		fn(strings.TrimPrefix(key, entryRows), e)
		return true
	})
}

// around returns the version of a rule that holds at a time, and the one after it. Either may be nil.
func (b *Book) around(name string, at int64) (holds, next *Version, err error) {
	at = min(max(at, 0), math.MaxInt64-1)
	err = b.scan(holdsKey(name, 0), holdsKey(name, at), statestore.Backward, func(_ string, v Version) bool { holds = &v; return false })
	if err == nil {
		err = b.scan(holdsKey(name, at+1), holdsKey(name, math.MaxInt64), statestore.Forward, func(_ string, v Version) bool { next = &v; return false })
	}
	return holds, next, err
}
