// SPDX-License-Identifier: Apache-2.0

package assign

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// The field tags of [Data].
const (
	dataClientID = 1
	dataAddress  = 2
	dataRack     = 3
	dataCapacity = 4
	dataFlags    = 5 // bit 0 is Standbys, and bit 1 is Hops
	dataSubs     = 6
	dataCopies   = 7
	dataPatterns = 8
	dataQueries  = 9
)

// AppendData appends a member's user data to dst. topics is the member's subscription, which precedes the user data on
// the wire; names that occur in it are written as indexes. Copies of sub-topologies that are not in d.Subs are omitted.
//
// 10000 tasks on one member take about 50 kB.
func AppendData(dst []byte, d Data, topics []string) []byte {
	dst = append(dst, formatVersion)
	text := func(tag uint64, s string) {
		if s != "" {
			dst = appendField(dst, tag, []byte(s))
		}
	}
	text(dataClientID, d.ClientID)
	text(dataAddress, d.Address)
	text(dataQueries, d.Queries)
	text(dataRack, d.Rack)
	dst = appendField(dst, dataCapacity, binary.AppendUvarint(nil, uint64(max(d.Capacity, 0))))
	var flags byte
	for i, on := range []bool{d.Standbys, d.Hops} {
		if on {
			flags |= 1 << i
		}
	}
	if flags != 0 {
		dst = appendField(dst, dataFlags, []byte{flags})
	}
	if len(d.Subs) > 0 {
		dst = appendField(dst, dataSubs, appendSubs(nil, d.Subs, topics))
	}
	if patterns := appendPatterns(nil, d.Subs, topics); patterns != nil {
		dst = appendField(dst, dataPatterns, patterns)
	}
	if copies := appendCopies(nil, d); copies != nil {
		dst = appendField(dst, dataCopies, copies)
	}
	return dst
}

// appendSubs appends a count, and an entry for each sub-topology: name, flags, number of topics, topics.
func appendSubs(dst []byte, subs []Sub, topics []string) []byte {
	name := namer(topics)
	dst = binary.AppendUvarint(dst, uint64(len(subs)))
	for _, s := range subs {
		e := name(nil, s.Name)
		var flags byte
		if s.Stateful {
			flags = 1
		}
		e = append(e, flags)
		e = binary.AppendUvarint(e, uint64(len(s.Topics)))
		for _, t := range s.Topics {
			e = name(e, t)
		}
		dst = appendBytes(dst, e)
	}
	return dst
}

// namer returns a function that encodes a name: as its index in topics plus one, or else as 0 followed by the string.
func namer(topics []string) func(dst []byte, s string) []byte {
	at := map[string]int{}
	for i, t := range topics {
		at[t] = i
	}
	return func(dst []byte, s string) []byte {
		if i, ok := at[s]; ok {
			return binary.AppendUvarint(dst, uint64(i)+1)
		}
		return appendString(append(dst, 0), s)
	}
}

// appendPatterns appends an entry for each sub-topology with patterns: its index, number of patterns, patterns, number
// of matching topics, matching topics.
func appendPatterns(dst []byte, subs []Sub, topics []string) []byte {
	name := namer(topics)
	for i, s := range subs {
		if len(s.Patterns) == 0 {
			continue
		}
		e := binary.AppendUvarint(nil, uint64(i))
		e = binary.AppendUvarint(e, uint64(len(s.Patterns)))
		for _, p := range s.Patterns {
			e = appendString(e, p)
		}
		e = binary.AppendUvarint(e, uint64(len(s.Matched)))
		for _, t := range s.Matched {
			e = name(e, t)
		}
		dst = appendBytes(dst, e)
	}
	return dst
}

// appendCopies appends an entry for each sub-topology and role. An entry has the index of the sub-topology, the role,
// the partitions, and the lowest position of these copies. One number per copy follows: 1 + its position - the lowest
// position, or 0 if its position is unknown.
func appendCopies(dst []byte, d Data) []byte {
	at := map[string]int{}
	for i, s := range d.Subs {
		at[s.Name] = i
	}
	copies := slices.Clone(d.Copies)
	copies = slices.DeleteFunc(copies, func(c Copy) bool {
		_, ok := at[c.Task.Sub]
		return !ok || c.Task.Partition < 0
	})
	slices.SortStableFunc(copies, func(a, b Copy) int { return compareTasks(a.Task, b.Task) })
	copies = slices.CompactFunc(copies, func(a, b Copy) bool { return a.Task == b.Task })
	slices.SortStableFunc(copies, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(at[a.Task.Sub], at[b.Task.Sub]), cmp.Compare(a.Role, b.Role))
	})
	for len(copies) > 0 {
		n := 1
		for n < len(copies) && copies[n].Task.Sub == copies[0].Task.Sub && copies[n].Role == copies[0].Role {
			n++
		}
		dst = appendBytes(dst, appendGroup(nil, at[copies[0].Task.Sub], copies[:n]))
		copies = copies[n:]
	}
	return dst
}

func appendGroup(e []byte, sub int, copies []Copy) []byte {
	base := int64(math.MaxInt64)
	set := make([]int32, len(copies))
	for i, c := range copies {
		set[i] = c.Task.Partition
		if c.Position >= 0 {
			base = min(base, c.Position)
		}
	}
	e = binary.AppendUvarint(e, uint64(sub))
	e = append(e, byte(copies[0].Role))
	e = appendSet(e, set)
	e = binary.AppendUvarint(e, uint64(base))
	for _, c := range copies {
		if c.Position < 0 {
			e = append(e, 0)
		} else {
			e = binary.AppendUvarint(e, uint64(c.Position-base)+1)
		}
	}
	return e
}

// DecodeData decodes a member's user data, skipping fields from later versions. topics is the member's subscription.
// The error wraps [ErrFormat].
func DecodeData(b []byte, topics []string) (Data, error) {
	var d Data
	err := fields(b, func(tag uint64, r *reader) {
		switch tag {
		case dataClientID:
			d.ClientID = string(r.b)
		case dataAddress:
			d.Address = string(r.b)
		case dataQueries:
			d.Queries = string(r.b)
		case dataRack:
			d.Rack = string(r.b)
		case dataCapacity:
			d.Capacity = int32(min(r.uvarint(), math.MaxInt32))
		case dataFlags:
			flags := r.uvarint()
			d.Standbys, d.Hops = flags&1 != 0, flags&2 != 0
		case dataSubs:
			d.Subs = r.subs(topics)
		case dataPatterns:
			r.patterns(d.Subs, topics)
		case dataCopies:
			d.Copies = r.copies(d.Subs)
		}
	})
	if err != nil {
		return Data{}, fmt.Errorf("read a member's user data: %w", err)
	}
	return d, nil
}

// name reads what a namer writes.
func (r *reader) name(topics []string) string {
	n := r.uvarint()
	if n == 0 {
		return r.string()
	}
	if n > uint64(len(topics)) {
		r.fail()
		return ""
	}
	return topics[n-1]
}

func (r *reader) subs(topics []string) []Sub {
	var subs []Sub
	for range r.count() {
		e := r.entry()
		s := Sub{Name: e.name(topics)}
		s.Stateful = e.uvarint()&1 == 1
		for range e.count() {
			s.Topics = append(s.Topics, e.name(topics))
		}
		subs = append(subs, s)
		r.end(e)
	}
	return subs
}

func (r *reader) patterns(subs []Sub, topics []string) {
	for len(r.b) > 0 {
		e := r.entry()
		sub := e.uvarint()
		if sub >= uint64(len(subs)) {
			r.fail()
			return
		}
		s := &subs[sub]
		for range e.count() {
			s.Patterns = append(s.Patterns, e.string())
		}
		for range e.count() {
			s.Matched = append(s.Matched, e.name(topics))
		}
		r.end(e)
	}
}

func (r *reader) copies(subs []Sub) []Copy {
	var copies []Copy
	for len(r.b) > 0 {
		e := r.entry()
		sub, role := e.uvarint(), e.uvarint()
		set := e.readSet()
		base := e.uvarint()
		if sub >= uint64(len(subs)) || len(set) > len(e.b) {
			e.fail()
			set = nil
		}
		for _, n := range set {
			c := Copy{Task: TaskID{Sub: subs[sub].Name, Partition: n}, Role: Role(min(role, uint64(Active))), Position: -1}
			if d := e.uvarint(); d > 0 {
				pos := base + d - 1
				if base > math.MaxInt64 || pos < base || pos > math.MaxInt64 {
					e.fail()
					break
				}
				c.Position = int64(pos)
			}
			copies = append(copies, c)
		}
		r.end(e)
	}
	return copies
}
