// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"
	"slices"
)

// A Write is one change of a backing store. It sets Key to Value, or deletes Key if Delete is set, or deletes all keys
// in [Key, Value) if Range is set.
type Write struct {
	Key, Value []byte
	Delete     bool
	Range      bool
	Index      bool // the key is that of an index entry, and not of a row
}

// Writes is a batch of changes that a backing store applies atomically. It does not copy the slices passed to it, so
// they must not change until Apply or Load has returned. The last write to a key wins. The zero value is ready to use.
// It is not safe for concurrent use.
type Writes struct {
	merged  merged // changes that precede those in list; they are not copied out of their write buffers
	list    []Write
	entries []*entryChanges // changes that follow those in list
	bytes   int64
	ranges  bool
}

// Put adds a change of key to value.
func (w *Writes) Put(key, value []byte) {
	w.list = append(w.list, Write{Key: key, Value: value})
	w.bytes += int64(len(key) + len(value))
}

// Delete adds the removal of key.
func (w *Writes) Delete(key []byte) {
	w.list = append(w.list, Write{Key: key, Delete: true})
	w.bytes += int64(len(key))
}

// DeleteRange adds the removal of all keys in [lower, upper). A batch with such a removal cannot be passed to Load.
func (w *Writes) DeleteRange(lower, upper []byte) {
	w.list = append(w.list, Write{Key: lower, Value: upper, Range: true})
	w.bytes += int64(len(lower) + len(upper))
	w.ranges = true
}

// addEntries adds changes of index entries. They follow all other changes.
func (w *Writes) addEntries(c *entryChanges) {
	w.entries = append(w.entries, c)
	w.bytes += int64(len(c.keys.data))
}

// Ranges reports whether the changes include a DeleteRange.
func (w *Writes) Ranges() bool { return w.ranges }

// Len is the number of changes.
func (w *Writes) Len() int {
	n := len(w.merged.picks) + len(w.list)
	for _, c := range w.entries {
		n += c.keys.len()
	}
	return n
}

// Bytes is the length of all keys and values.
func (w *Writes) Bytes() int64 { return w.bytes }

// All returns the changes in the order in which they were added. Unlike [Writes.List], it needs no memory for them.
func (w *Writes) All() iter.Seq[Write] {
	return func(yield func(Write) bool) {
		for i, p := range w.merged.picks {
			w.merged.prefetchAfter(i)
			if !yield(w.merged.write(p)) {
				return
			}
		}
		for _, c := range w.list {
			if !yield(c) {
				return
			}
		}
		for _, c := range w.entries {
			if !c.each(yield) {
				return
			}
		}
	}
}

// List returns the changes in the order in which they were added. The result is valid until the next call of another
// method.
func (w *Writes) List() []Write {
	if w.Len() > len(w.list) {
		w.list = slices.AppendSeq(make([]Write, 0, w.Len()), w.All())
		w.merged, w.entries = merged{}, nil
	}
	return w.list
}

// Reset empties w and keeps its memory.
func (w *Writes) Reset() {
	clear(w.list)
	*w = Writes{list: w.list[:0]}
}
