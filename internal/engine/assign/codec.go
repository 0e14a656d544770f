// SPDX-License-Identifier: Apache-2.0

package assign

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// The user data of subscriptions and of assignments share one encoding:
//
//	version byte | field | field | ...
//	field = tag uvarint | length uvarint | payload
//
// A reader skips unknown tags and unknown trailing bytes of a payload, so later releases may add both. Each entry of a
// list has its own length, so that entries can grow too. Nothing else may change: a change that an older reader would
// misread needs a new name for the group protocol.
const formatVersion = 1

// ErrFormat reports user data that is not valid in this protocol.
var ErrFormat = errors.New("user data of the group protocol is malformed")

// maxTasks limits the tasks that one message can name, because a few bytes can encode a huge range.
const maxTasks = 1 << 18

func appendField(dst []byte, tag uint64, payload []byte) []byte {
	dst = binary.AppendUvarint(dst, tag)
	return appendBytes(dst, payload)
}

func appendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}

func appendString(dst []byte, s string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s)))
	return append(dst, s...)
}

// A reader decodes user data. After the first error, all reads return zero.
type reader struct {
	b   []byte
	bad bool
	set int // partitions that readSet has decoded so far; limited by maxTasks
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count reads the length of a list whose elements take at least one byte each.
func (r *reader) count() int {
	n := r.uvarint()
	if n > uint64(len(r.b)) {
		r.fail()
		return 0
	}
	return int(n)
}

// bytes reads a slice with its length. It aliases the input.
func (r *reader) bytes() []byte {
	n := r.count()
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) string() string { return string(r.bytes()) }

// entry reads one entry of a list and returns a reader for it.
func (r *reader) entry() *reader { return &reader{b: r.bytes(), set: r.set} }

// end merges the state of an entry's reader back into r.
func (r *reader) end(e *reader) {
	r.set = e.set
	if e.bad {
		r.fail()
	}
}

func (r *reader) fail() { r.bad, r.b = true, nil }

// fields calls the function do for each field of a message.
func fields(b []byte, do func(tag uint64, r *reader)) error {
	if len(b) == 0 || b[0] == 0 {
		return ErrFormat
	}
	r := &reader{b: b[1:]}
	for len(r.b) > 0 {
		tag := r.uvarint()
		e := r.entry()
		do(tag, e)
		r.end(e)
	}
	if r.bad {
		return ErrFormat
	}
	return nil
}

// appendSet appends a set of partition numbers, given in ascending order. It uses the shorter of two encodings, which
// the lowest bit of the first uvarint distinguishes:
//
//	runs:    uvarint(number of runs * 2), then two uvarints per run: the gap since the last run, and the length
//	bitmap:  uvarint(number of bytes * 2 + 1), then the bytes; partition p is bit p%8 of byte p/8
func appendSet(dst []byte, set []int32) []byte {
	runs, n, next := []byte(nil), uint64(0), int32(0)
	for i := 0; i < len(set); n++ {
		j := i + 1
		for j < len(set) && set[j] == set[j-1]+1 {
			j++
		}
		runs = binary.AppendUvarint(runs, uint64(set[i]-next))
		runs = binary.AppendUvarint(runs, uint64(j-i))
		next = set[j-1] + 1
		i = j
	}
	if size := int(next+7) / 8; size < len(runs) {
		bits := make([]byte, size)
		for _, p := range set {
			bits[p/8] |= 1 << (p % 8)
		}
		return append(binary.AppendUvarint(dst, uint64(size)<<1|1), bits...)
	}
	return append(binary.AppendUvarint(dst, n<<1), runs...)
}

// readSet reads what appendSet has written.
func (r *reader) readSet() []int32 {
	head := r.uvarint()
	var set []int32
	if head&1 == 1 {
		if head>>1 > uint64(len(r.b)) {
			r.fail()
			return nil
		}
		bits := r.b[:head>>1]
		r.b = r.b[head>>1:]
		for i, b := range bits {
			for k := range 8 {
				if b>>k&1 == 1 {
					set = append(set, int32(i*8+k))
				}
			}
		}
		r.take(len(set))
		return set
	}
	next := uint64(0)
	for range head >> 1 {
		gap, length := r.uvarint(), r.uvarint()
		if r.bad || gap > math.MaxInt32 || length > maxTasks || length == 0 || next+gap+length > math.MaxInt32 {
			r.fail()
			return nil
		}
		next += gap
		if !r.take(int(length)) {
			return nil
		}
		set = slices.Grow(set, int(length))
		for range length {
			set = append(set, int32(next))
			next++
		}
	}
	return set
}

// take counts n decoded partitions against maxTasks. If the total exceeds maxTasks, the reader fails.
func (r *reader) take(n int) bool {
	if r.set += n; r.set > maxTasks {
		r.fail()
		return false
	}
	return true
}

// appendTasks appends sorted tasks as one set of partitions per sub-topology.
func appendTasks(dst []byte, tasks []TaskID, name func(dst []byte, sub string) []byte) []byte {
	groups := bySub(tasks)
	dst = binary.AppendUvarint(dst, uint64(len(groups)))
	for _, g := range groups {
		dst = name(dst, g[0].Sub)
		dst = appendSet(dst, partitionsOf(g))
	}
	return dst
}

// tasks reads what appendTasks has written. Each sub-topology may occur only once.
func (r *reader) tasks(name func(r *reader) string) []TaskID {
	var tasks []TaskID
	read := map[string]bool{}
	for range r.count() {
		sub := name(r)
		if read[sub] {
			r.fail()
			return nil
		}
		read[sub] = true
		for _, n := range r.readSet() {
			tasks = append(tasks, TaskID{Sub: sub, Partition: n})
		}
	}
	return tasks
}

// bySub splits sorted tasks into one slice per sub-topology.
func bySub(tasks []TaskID) [][]TaskID {
	var groups [][]TaskID
	for i := 0; i < len(tasks); {
		j := i + 1
		for j < len(tasks) && tasks[j].Sub == tasks[i].Sub {
			j++
		}
		groups = append(groups, tasks[i:j])
		i = j
	}
	return groups
}

func partitionsOf(tasks []TaskID) []int32 {
	set := make([]int32, len(tasks))
	for i, t := range tasks {
		set[i] = t.Partition
	}
	return set
}
