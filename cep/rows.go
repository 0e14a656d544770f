// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// The store of a Detect operator has three kinds of rows. A timer row says when a key's partial matches may time out.
// An early row holds an event that waits for earlier events. A key row holds the partial matches of a key.
//
//	kind   key                       value
//	timer  0 | time | key            0
//	early  1 | time | number | key   1 | event, or 3 | headers | event
//	key    2 | key                   2 | timer | time and origin of the last event | partial matches of each pattern
//
// The digits are single bytes. In a key, the time and the event's number take 8 bytes each, and sort in descending
// order.
//
// A commit writes the rows in key order, so timers come first. If a crash interrupts the commit, the changelog may have
// timers without partial matches, but never a partial match without its timer.
const (
	timerRow = iota
	earlyRow
	keyRow
	earlyWithHeaders // only used as the first byte of a value
)

// A rowKey is the key of a row.
type rowKey[K any] struct {
	kind   byte
	at     int64 // the time of a timer or an early event, in ms since the Unix epoch
	number int64 // orders the early events with the same time
	key    K
	bare   bool // this is a scan bound, and the field key is not encoded
}

// A row is the value of a key row or an early row. The value of a timer row is nil.
type row[T any] struct {
	patterns []partials[T]      // key row: the partial matches of the patterns that have any
	room     [1]partials[T]     // the first memory of patterns, which saves an allocation and a cache miss
	timer    int64              // key row: the time of its timer, or 0
	last     int64              // key row: the time of the last event
	origin   origin             // key row: the origin of the last event
	event    *T                 // early row; nil in a key row
	headers  []processor.Header // early row
}

func rowKeys[K any](keys serde.Serde[K]) serde.Serde[rowKey[K]] {
	return serde.Serde[rowKey[K]]{
		Name: keys.Name,
		Append: func(dst []byte, r rowKey[K]) ([]byte, error) {
			dst = append(dst, r.kind)
			if r.kind != keyRow {
				dst = binary.BigEndian.AppendUint64(dst, math.MaxInt64-uint64(r.at))
			}
			if r.kind == earlyRow {
				dst = binary.BigEndian.AppendUint64(dst, math.MaxInt64-uint64(r.number))
			}
			if r.bare {
				return dst, nil
			}
			return keys.Append(dst, r.key)
		},
		Decode: func(src []byte) (r rowKey[K], err error) {
			head := [...]int{timerRow: 9, earlyRow: 17, keyRow: 1}
			if len(src) == 0 || src[0] > keyRow || len(src) < head[src[0]] {
				return r, fmt.Errorf("key of a pattern's state, %d bytes: %w", len(src), statestore.ErrDamaged)
			}
			r.kind = src[0]
			if r.kind != keyRow {
				r.at = int64(math.MaxInt64 - binary.BigEndian.Uint64(src[1:]))
			}
			if r.kind == earlyRow {
				r.number = int64(math.MaxInt64 - binary.BigEndian.Uint64(src[9:]))
			}
			r.key, err = keys.Decode(src[head[r.kind]:])
			return r, err
		},
	}
}

// rowValues returns the serde of the values in the named store.
func rowValues[T any](events serde.Serde[T], patterns *patternSource[T], name string) serde.Serde[*row[T]] {
	return serde.Serde[*row[T]]{
		Name:   fmt.Sprintf("%s(%s)", patterns.format(), events.Name),
		Append: func(dst []byte, r *row[T]) ([]byte, error) { return r.encode(dst, events) },
		Decode: func(src []byte) (*row[T], error) {
			r, err := decodeRow(src, events, patterns)
			if errors.Is(err, errChanged) {
				err = fmt.Errorf("store %q has %w", name, err)
			}
			return r, err
		},
	}
}

func (r *row[T]) encode(dst []byte, events serde.Serde[T]) (_ []byte, err error) {
	switch {
	case r == nil:
		return append(dst, timerRow), nil
	case r.event != nil && len(r.headers) > 0:
		return events.Append(rowcodec.AppendHeaders(append(dst, earlyWithHeaders), r.headers), *r.event)
	case r.event != nil:
		return events.Append(append(dst, earlyRow), *r.event)
	}
	dst = ints(append(dst, keyRow), r.timer, r.last, int64(r.origin))
	for i := 0; i < len(r.patterns) && err == nil; i++ {
		dst, err = r.patterns[i].encode(dst, events)
	}
	return dst, err
}

func decodeRow[T any](src []byte, events serde.Serde[T], patterns *patternSource[T]) (*row[T], error) {
	if len(src) == 0 {
		return nil, errDamaged
	}
	r, in := &row[T]{}, rowcodec.Reader{Rest: src[1:], Damaged: errDamaged}
	switch src[0] {
	case timerRow:
		return nil, nil //nolint:nilnil // a timer row has no values
	case earlyWithHeaders:
		if r.headers = in.Headers(); in.Err != nil {
			return nil, in.Err
		}
		fallthrough
	case earlyRow:
		event, err := events.Decode(in.Rest)
		r.event = &event
		return r, err
	case keyRow:
		r.patterns, r.timer, r.last, r.origin = r.room[:0], in.Varint(), in.Varint(), origin(in.Varint())
		return r, r.decodePatterns(&in, events, patterns)
	}
	return nil, errDamaged
}

// decodePatterns reads the partial matches of all patterns. It skips those that the source discards.
func (r *row[T]) decodePatterns(in *rowcodec.Reader, events serde.Serde[T], patterns *patternSource[T]) error {
	for len(in.Rest) > 0 {
		head := in.Next(12)
		if in.Err != nil {
			break
		}
		body := rowcodec.Reader{Rest: in.Next(uint64(binary.BigEndian.Uint32(head[8:]))), Damaged: errDamaged}
		if in.Err != nil {
			break
		}
		m, err := patterns.find(binary.BigEndian.Uint64(head), &body)
		if m != nil {
			r.patterns = append(r.patterns, partials[T]{of: m})
			err = r.patterns[len(r.patterns)-1].decode(&body, events)
		}
		if err != nil {
			return err
		}
	}
	return in.Err
}

var errDamaged = fmt.Errorf("partial matches: %w", statestore.ErrDamaged)

// encode appends the pattern's fingerprint (8 bytes), the length of the rest (4 bytes), for a rule its encoded source
// after its length, and then these varints:
//
//	number of the next event
//	count of nodes             for each: predecessor+1, stage, event number, time, length of the event, event
//	count of partial matches   for each: state, edges, number and time of the first event, last node+1
//	count of complete matches  for each: number and time of the first event, time of completion, last node+1
//
// A node is written after its predecessor.
func (p *partials[T]) encode(dst []byte, events serde.Serde[T]) ([]byte, error) {
	dst = binary.BigEndian.AppendUint64(dst, p.of.fingerprint)
	begin := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	if source := p.of.source; source != "" {
		dst = append(binary.AppendUvarint(dst, uint64(len(source))), source...)
	}
	nodes := make([]*node[T], 0, usualNodes)
	for i := range p.open {
		nodes = numberNodes(nodes, p.open[i].node)
	}
	for i := range p.done {
		nodes = numberNodes(nodes, p.done[i].node)
	}
	defer func() {
		for _, n := range nodes {
			n.id = 0
		}
	}()
	dst = ints(dst, p.next, int64(len(nodes)))
	for _, n := range nodes {
		dst = ints(dst, idOf(n.before), int64(n.stage), n.number, n.time)
		from := len(dst)
		var err error
		if dst, err = events.Append(dst, n.event); err != nil {
			return dst, err
		}
		var length [binary.MaxVarintLen64]byte
		dst = slices.Insert(dst, from, ints(length[:0], int64(len(dst)-from))...)
	}
	dst = ints(dst, int64(len(p.open)))
	for i := range p.open {
		o := &p.open[i]
		if dst = ints(dst, int64(o.state)); !p.isImplied(o) {
			dst = ints(dst, int64(o.edges), o.begin.number, o.begin.time, idOf(o.node))
		}
	}
	dst = ints(dst, int64(len(p.done)))
	for _, c := range p.done {
		dst = ints(dst, c.begin.number, c.begin.time, c.at, idOf(c.node))
	}
	binary.BigEndian.PutUint32(dst[begin:], uint32(len(dst)-begin-4))
	return dst, nil
}

// isImplied reports whether only the state of o is stored. That holds for the empty match of a rule.
func (p *partials[T]) isImplied(o *partial[T]) bool { return o.state == 0 && p.of.source != "" }

// usualNodes is the number of nodes that are encoded without an allocation.
const usualNodes = 32

// numberNodes appends n and its predecessors that have no id yet, the oldest first, and assigns their ids.
func numberNodes[T any](nodes []*node[T], n *node[T]) []*node[T] {
	from := len(nodes)
	for ; n != nil && n.id == 0; n = n.before {
		nodes = append(nodes, n)
	}
	slices.Reverse(nodes[from:])
	for i := from; i < len(nodes); i++ {
		nodes[i].id = int32(i + 1)
	}
	return nodes
}

func idOf[T any](n *node[T]) int64 {
	if n == nil {
		return 0
	}
	return int64(n.id)
}

func ints(dst []byte, all ...int64) []byte {
	for _, n := range all {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func (p *partials[T]) decode(in *rowcodec.Reader, events serde.Serde[T]) error {
	p.next = in.Varint()
	nodes := make([]node[T], in.Below(len(in.Rest)/5+1)) // each has at least 5 numbers
	at := func(id int) *node[T] {
		if id == 0 {
			return nil
		}
		return &nodes[id-1]
	}
	for i := range nodes {
		n := &nodes[i]
		n.before, n.stage = at(in.Below(i+1)), int32(in.Below(len(p.of.stages)))
		n.number, n.time = in.Varint(), in.Varint()
		event := in.Next(uint64(in.Varint()))
		if in.Err != nil {
			return in.Err
		}
		n.bytes = n.before.size() + nodeBytes(len(event))
		var err error
		if n.event, err = events.Decode(event); err != nil {
			return err
		}
	}
	p.open = make([]partial[T], in.Below(len(in.Rest)/5+2)) // the empty match may be shorter
	for i := range p.open {
		o := &p.open[i]
		if o.state, o.begin = int32(in.Below(len(p.of.states))), atStart; p.isImplied(o) {
			continue
		}
		o.edges, o.begin = uint64(in.Varint()), mark{in.Varint(), in.Varint()}
		o.node = at(in.Below(len(nodes) + 1))
	}
	p.done = make([]complete[T], in.Below(len(in.Rest)/4+1))
	for i := range p.done {
		c := &p.done[i]
		c.begin, c.at = mark{in.Varint(), in.Varint()}, in.Varint()
		if c.node = at(in.Below(len(nodes) + 1)); c.node == nil {
			in.Fail()
		}
	}
	if len(in.Rest) > 0 {
		in.Fail()
	}
	return in.Err
}
