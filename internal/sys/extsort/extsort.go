// SPDX-License-Identifier: Apache-2.0

// Package extsort sorts more entries than fit in memory. It writes sorted runs to a file, and merges them.
package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A Sorter sorts entries by the bytes of their keys. Entries with equal keys keep their order. It must be closed.
type Sorter struct {
	dir    string
	memory int

	entries []byte   // the entries that are in no run yet: two lengths, a key and a value each
	starts  []uint32 // their positions
	items   []keysort.Item

	file  *os.File // nil until the first run
	named bool     // file is still in its directory
	ends  []int64  // of the runs in file
}

const (
	headerBytes = 8
	indexBytes  = 36 // for each entry, in starts and items
	leastBuffer = 4 << 10
)

// New returns a sorter that holds about the given number of bytes in memory, and the rest in a file in dir.
func New(dir string, memory int) *Sorter { return &Sorter{dir: dir, memory: memory} }

// Add adds a copy of an entry.
func (s *Sorter) Add(key, value []byte) error {
	s.starts = append(s.starts, uint32(len(s.entries)))
	s.entries = binary.LittleEndian.AppendUint32(s.entries, uint32(len(key)))
	s.entries = binary.LittleEndian.AppendUint32(s.entries, uint32(len(value)))
	s.entries = append(append(s.entries, key...), value...)
	if len(s.entries)+indexBytes*len(s.starts) < s.memory {
		return nil
	}
	return s.spill()
}

// split returns the key and the value of the entry that data begins with.
func split(data []byte) (key, value []byte) {
	keyEnd := headerBytes + binary.LittleEndian.Uint32(data)
	return data[headerBytes:keyEnd], data[keyEnd : keyEnd+binary.LittleEndian.Uint32(data[4:])]
}

func size(header []byte) int {
	return headerBytes + int(binary.LittleEndian.Uint32(header)) + int(binary.LittleEndian.Uint32(header[4:]))
}

// spill writes the entries in memory as a run.
func (s *Sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, "sort"); err != nil {
			return err
		}
		s.named = os.Remove(s.file.Name()) != nil // so that a killed process leaves nothing; Windows does not allow it
	}
	s.items = keysort.Numbered(slices.Grow(s.items[:0], 2*len(s.starts)), len(s.starts))
	sorted := keysort.Sort(s.items, func(i uint32) []byte {
		key, _ := split(s.entries[s.starts[i]:])
		return key
	})
	out := bufio.NewWriterSize(s.file, 256<<10)
	for _, item := range sorted {
		entry := s.entries[s.starts[item.Index]:]
		_, _ = out.Write(entry[:size(entry)]) // Flush returns the error
	}
	end := int64(len(s.entries))
	if len(s.ends) > 0 {
		end += s.ends[len(s.ends)-1]
	}
	s.entries, s.starts, s.ends = s.entries[:0], s.starts[:0], append(s.ends, end)
	return out.Flush()
}

// Each calls visit with the entries in order, until it fails. An entry is valid during the call. Each may be called
// several times.
func (s *Sorter) Each(visit func(key, value []byte) error) error {
	if len(s.starts) > 0 {
		if err := s.spill(); err != nil {
			return err
		}
	}
	s.entries, s.starts, s.items = nil, nil, nil
	var open runs
	start := int64(0)
	for i, end := range s.ends {
		buffer := max(leastBuffer, min(s.memory/len(s.ends), 256<<10))
		r := &run{index: i, in: bufio.NewReaderSize(io.NewSectionReader(s.file, start, end-start), buffer)}
		if err := r.next(); err != nil {
			return err
		}
		open, start = append(open, r), end
	}
	heap.Init(&open)
	for len(open) > 0 {
		if err := visit(open[0].key, open[0].value); err != nil {
			return err
		}
		switch err := open[0].next(); {
		case err == nil:
			heap.Fix(&open, 0)
		case errors.Is(err, io.EOF):
			heap.Pop(&open)
		default:
			return err
		}
	}
	return nil
}

// Close removes the sorter's file.
func (s *Sorter) Close() error {
	if s.file == nil {
		return nil
	}
	if !s.named {
		return s.file.Close()
	}
	return errors.Join(s.file.Close(), os.Remove(s.file.Name()))
}

// A run is a sorted part of the file, with its first unread entry.
type run struct {
	index             int
	in                *bufio.Reader
	entry, key, value []byte
}

func (r *run) next() error {
	header, err := r.in.Peek(headerBytes)
	if err != nil {
		return err
	}
	n := size(header)
	r.entry = slices.Grow(r.entry[:0], n)[:n]
	if _, err := io.ReadFull(r.in, r.entry); err != nil {
		return err
	}
	r.key, r.value = split(r.entry)
	return nil
}

// runs is a [heap.Interface].
type runs []*run

func (h runs) Len() int      { return len(h) }
func (h runs) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(r any)   { *h = append(*h, r.(*run)) }

func (h runs) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].key, h[j].key), h[i].index-h[j].index) < 0
}

func (h *runs) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
