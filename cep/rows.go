// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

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
	partials[T]                    // key row: the partial matches of the first pattern
	others      []partials[T]      // key row: those of the other patterns that have any, in order
	timer       int64              // key row: the time of its timer, or 0
	last        int64              // key row: the time of the last event
	origin      origin             // key row: the origin of the last event
	event       *T                 // early row; nil in a key row
	headers     []processor.Header // early row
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

// rowValues returns the serde of the rows' values. Decoding rejects the partial matches of unknown patterns, or drops
// them if drop is true.
func rowValues[T any](events serde.Serde[T], patterns []*machine[T], name string, drop bool) serde.Serde[*row[T]] {
	return serde.Serde[*row[T]]{
		Name: fmt.Sprintf("pattern(%s)", events.Name),
		Append: func(dst []byte, r *row[T]) ([]byte, error) {
			switch {
			case r == nil:
				return append(dst, timerRow), nil
			case r.event != nil && len(r.headers) > 0:
				return events.Append(rowcodec.AppendHeaders(append(dst, earlyWithHeaders), r.headers), *r.event)
			case r.event != nil:
				return events.Append(append(dst, earlyRow), *r.event)
			}
			dst = append(dst, keyRow)
			dst = ints(dst, r.timer, r.last, int64(r.origin))
			var err error
			if !r.isNothing() {
				if dst, err = r.encode(dst, events, patterns); err != nil {
					return dst, err
				}
			}
			for i := range r.others {
				if dst, err = r.others[i].encode(dst, events, patterns); err != nil {
					return dst, err
				}
			}
			return dst, nil
		},
		Decode: func(src []byte) (*row[T], error) {
			if len(src) == 0 {
				return nil, errDamaged
			}
			kind, src := src[0], src[1:]
			switch kind {
			case timerRow:
				return nil, nil //nolint:nilnil // a timer row has no values
			case earlyRow:
				event, err := events.Decode(src)
				return &row[T]{event: &event}, err
			case earlyWithHeaders:
				in := rowcodec.Reader{Rest: src, Damaged: errDamaged}
				headers := in.Headers()
				if in.Err != nil {
					return nil, in.Err
				}
				event, err := events.Decode(in.Rest)
				return &row[T]{event: &event, headers: headers}, err
			case keyRow:
			default:
				return nil, errDamaged
			}
			r := &row[T]{}
			in := rowcodec.Reader{Rest: src, Damaged: errDamaged}
			r.timer, r.last, r.origin = in.Varint(), in.Varint(), origin(in.Varint())
			for len(in.Rest) > 0 {
				p, known, err := decode(&in, events, patterns)
				switch {
				case err != nil:
					return r, err
				case !known && !drop:
					return r, fmt.Errorf("store %q has partial matches of a pattern that was changed or removed: finish "+
						"them with cep.Drain, discard them with cep.DropChanged, or give the detection another name", name)
				case !known:
				case p.pattern == 0:
					r.partials = p
				default:
					r.others = append(r.others, p)
				}
			}
			slices.SortFunc(r.others, func(a, b partials[T]) int { return cmp.Compare(a.pattern, b.pattern) })
			return r, in.Err
		},
	}
}

var errDamaged = fmt.Errorf("partial matches: %w", statestore.ErrDamaged)

// encode appends the pattern's fingerprint (8 bytes), the length of the rest (4 bytes), and then these varints:
//
//	number of the next event
//	count of nodes             for each: predecessor+1, stage, event number, time, length of the event, event
//	count of partial matches   for each: state, edges, number and time of the first event, last node+1
//	count of complete matches  for each: number and time of the first event, time of completion, last node+1
//
// A node is written after its predecessor.
func (p *partials[T]) encode(dst []byte, events serde.Serde[T], patterns []*machine[T]) ([]byte, error) {
	dst = binary.BigEndian.AppendUint64(dst, patterns[p.pattern].fingerprint)
	begin := len(dst)
	dst = append(dst, 0, 0, 0, 0)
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
		dst = ints(dst, int64(o.state), int64(o.edges), o.begin.number, o.begin.time, idOf(o.node))
	}
	dst = ints(dst, int64(len(p.done)))
	for _, c := range p.done {
		dst = ints(dst, c.begin.number, c.begin.time, c.at, idOf(c.node))
	}
	binary.BigEndian.PutUint32(dst[begin:], uint32(len(dst)-begin-4))
	return dst, nil
}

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

// decode reads the output of encode. It skips the partial matches of an unknown pattern.
func decode[T any](in *rowcodec.Reader, events serde.Serde[T], patterns []*machine[T]) (p partials[T], known bool, err error) {
	head := in.Next(12)
	if in.Err != nil {
		return p, false, in.Err
	}
	body := rowcodec.Reader{Rest: in.Next(uint64(binary.BigEndian.Uint32(head[8:]))), Damaged: errDamaged}
	by := binary.BigEndian.Uint64(head)
	i := slices.IndexFunc(patterns, func(m *machine[T]) bool { return m.fingerprint == by })
	if i < 0 || in.Err != nil {
		return p, false, in.Err
	}
	p.pattern = int32(i)
	return p, true, p.decode(&body, events, patterns[i])
}

func (p *partials[T]) decode(in *rowcodec.Reader, events serde.Serde[T], m *machine[T]) error {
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
		n.before, n.stage = at(in.Below(i+1)), int32(in.Below(len(m.stages)))
		n.number, n.time = in.Varint(), in.Varint()
		event := in.Next(uint64(in.Varint()))
		if in.Err != nil {
			return in.Err
		}
		var err error
		if n.event, err = events.Decode(event); err != nil {
			return err
		}
	}
	p.open = make([]partial[T], in.Below(len(in.Rest)/5+1))
	for i := range p.open {
		o := &p.open[i]
		o.state, o.edges = int32(in.Below(len(m.states))), uint64(in.Varint())
		o.begin = mark{in.Varint(), in.Varint()}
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

// stamps lists the names and fingerprints of the patterns whose rows can be read, for the description of the store.
func stamps[T any](patterns []*machine[T]) string {
	var all []string
	for _, m := range patterns {
		all = append(all, fmt.Sprintf("pattern %q #%016x", m.pattern, m.fingerprint))
	}
	return strings.Join(all, ";")
}
