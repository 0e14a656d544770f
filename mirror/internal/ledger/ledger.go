// SPDX-License-Identifier: Apache-2.0

// Package ledger encodes the state that a mirror flow keeps in a compacted topic on its target: which process runs the
// flow, how far each partition has been copied, and the target offset of each copied record. It does no I/O.
//
// A record's key begins with one byte that gives its kind. Numbers are uvarints unless noted, and strings are prefixed
// with their length.
//
//	Kind      Key                          Value
//	owner     'o'                          the name of the process that runs the flow
//	alive     'a'                          when that process last committed, in ms
//	position  'p' topic partition          source topic id [16] | target topic id [16] | started | next | epoch+1 |
//	                                       latest | lost | resets | problem
//	witness   'w' topic partition          offset | checksum uint64, which is 0 if there is no witness
//	page      'r' topic partition from.Up  from.Down | runs; or null if the page was dropped
//
// [Position] explains the fields of a position. A witness is a known record of a source topic that has no id; the flow
// reads it again to detect that the topic was recreated. A page is one piece of the mapping from source offsets (Up) to
// target offsets (Down). Records of other kinds are ignored, so that a later version can add kinds.
package ledger

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/kafka/topicidentity"
)

const (
	kindOwner    = 'o'
	kindAlive    = 'a'
	kindPosition = 'p'
	kindRuns     = 'r'
	kindWitness  = 'w'
)

// A Key names a partition of the source.
type Key struct {
	Topic     string
	Partition int32
}

// Compare orders keys by topic and partition.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Topic, o.Topic), cmp.Compare(k.Partition, o.Partition))
}

// A Record is a record of the ledger's topic. A nil value is a tombstone.
type Record struct{ Key, Value []byte }

// A Ledger is the state built from the topic's records. The zero value is empty.
type Ledger struct {
	Owner      string // "" if the last owner stopped gracefully
	AliveMs    int64
	Partitions map[Key]*Partition
}

// Of returns a partition, which it adds if it is missing.
func (l *Ledger) Of(k Key) *Partition {
	if l.Partitions == nil {
		l.Partitions = map[Key]*Partition{}
	}
	if l.Partitions[k] == nil {
		l.Partitions[k] = &Partition{Position: Position{Epoch: -1}}
	}
	return l.Partitions[k]
}

// Clone returns a ledger that can be changed without changing l.
func (l *Ledger) Clone() *Ledger {
	c := &Ledger{Owner: l.Owner, AliveMs: l.AliveMs}
	for k, p := range l.Partitions {
		q := c.Of(k)
		q.Position, q.saved, q.pages = p.Position, p.Position, slices.Clone(p.pages)
		if last := len(q.pages) - 1; last >= 0 { // Add modifies only the last page, so the others can be shared
			q.pages[last].data = slices.Clone(q.pages[last].data)
		}
	}
	return c
}

// Claim returns the record that makes a process the owner.
func Claim(owner string) Record { return Record{[]byte{kindOwner}, appendText(nil, owner)} }

// Alive returns the record that shows other processes that the owner is alive.
func Alive(nowMs int64) Record { return Record{[]byte{kindAlive}, appendCounts(nil, nowMs)} }

// AppendChanges appends the records that save the partition's changes since the last call. The pages of the offset
// mapping come before the position, so that after a partial write the position is never ahead of the mapping.
func (p *Partition) AppendChanges(dst []Record, k Key) []Record {
	key := func(kind byte, more ...int64) []byte {
		return appendCounts(appendCounts(appendText([]byte{kind}, k.Topic), int64(k.Partition)), more...)
	}
	for _, up := range p.dropped {
		dst = append(dst, Record{Key: key(kindRuns, up)})
	}
	p.dropped = nil
	first := len(p.pages)
	for first > 0 && p.pages[first-1].changed {
		first--
	}
	for i := first; i < len(p.pages); i++ {
		g := &p.pages[i]
		dst, g.changed = append(dst, Record{key(kindRuns, g.from.Up), append(appendCounts(nil, g.from.Down), g.data...)}), false
	}
	if p.Witness != p.saved.Witness {
		dst = append(dst, Record{key(kindWitness), binary.BigEndian.AppendUint64(appendCounts(nil, p.Witness.Offset), p.Witness.Sum)})
	}
	if p.Position != p.saved {
		started := int64(0)
		if p.Started {
			started = 1
		}
		value := appendCounts(slices.Concat(p.SourceID[:], p.TargetID[:]), started, p.Next, int64(p.Epoch)+1, p.Latest, p.Lost, p.Resets)
		dst, p.saved = append(dst, Record{key(kindPosition), appendText(value, p.Problem)}), p.Position
	}
	return dst
}

// Apply applies the next record of the topic. It retains neither slice.
func (l *Ledger) Apply(key, value []byte) error {
	if len(key) == 0 {
		return nil
	}
	k, v := reader{src: key[1:]}, reader{src: value}
	switch key[0] {
	case kindOwner:
		l.Owner = v.text()
	case kindAlive:
		l.AliveMs = v.count()
	case kindPosition:
		p := l.Of(Key{k.text(), int32(k.count())})
		copy(p.SourceID[:], v.take(16))
		copy(p.TargetID[:], v.take(16))
		p.Started = v.count() == 1
		p.Next, p.Epoch, p.Latest, p.Lost, p.Resets, p.Problem = v.count(), int32(v.count()-1), v.count(), v.count(), v.count(), v.text()
	case kindWitness:
		p := l.Of(Key{k.text(), int32(k.count())})
		if offset, sum := v.count(), v.take(8); !v.failed {
			p.Witness = topicidentity.Record{Offset: offset, Sum: binary.BigEndian.Uint64(sum)}
		}
	case kindRuns:
		l.Of(Key{k.text(), int32(k.count())}).applyPage(k.count(), &v)
	}
	if k.failed || v.failed {
		return fmt.Errorf("the record with the key %.100q is damaged", key)
	}
	return nil
}

// ApplyOwner is like [Ledger.Apply], but ignores all records except those that name the owner.
func (l *Ledger) ApplyOwner(key, value []byte) error {
	if len(key) == 0 || key[0] != kindOwner {
		return nil
	}
	return l.Apply(key, value)
}

func (p *Partition) applyPage(up int64, v *reader) {
	at, found := slices.BinarySearchFunc(p.pages, up, func(g page, up int64) int { return cmp.Compare(g.from.Up, up) })
	if found {
		p.pages = slices.Delete(p.pages, at, at+1)
	}
	if v.src == nil {
		return
	}
	stored := page{from: Point{up, v.count()}, data: v.src}
	g := page{from: stored.from, end: stored.from, data: make([]byte, 0, len(v.src))}
	for at, n := range stored.all() {
		g.add(at, n)
	}
	g.changed = false
	v.failed = v.failed || len(g.data) != len(stored.data)
	p.pages = slices.Insert(p.pages, at, g)
}

func appendCounts(dst []byte, counts ...int64) []byte {
	for _, n := range counts {
		dst = binary.AppendUvarint(dst, uint64(max(n, 0)))
	}
	return dst
}

func appendText(dst []byte, s string) []byte { return append(appendCounts(dst, int64(len(s))), s...) }

type reader struct {
	src    []byte
	failed bool
}

func (r *reader) count() int64 {
	v, n := binary.Uvarint(r.src)
	if n <= 0 || v > math.MaxInt64 {
		r.failed = true
		return 0
	}
	r.src = r.src[n:]
	return int64(v)
}

func (r *reader) take(n int64) []byte {
	if n > int64(len(r.src)) {
		r.failed = true
		return nil
	}
	b := r.src[:n]
	r.src = r.src[n:]
	return b
}

func (r *reader) text() string { return string(r.take(r.count())) }
