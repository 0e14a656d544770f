// SPDX-License-Identifier: Apache-2.0

package order

import (
	"fmt"
	"os"
	"sync/atomic"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

// A Space is the memory budget and the spill directory that all [Buffer] values of an instance share. A buffer can grow
// large, because it holds the records of the fastest upstream task until the slowest has caught up.
type Space struct {
	Limit int64  // memory use, in bytes, above which chunks spill to files
	Chunk int    // chunk size, a power of two; a large record may exceed it. Each queue keeps two chunks in memory
	Dir   string // "": the system's directory for temporary files

	memory, disk atomic.Int64
}

// Used returns the bytes that the buffers take.
func (s *Space) Used() (memory, disk int64) { return s.memory.Load(), s.disk.Load() }

// A chunk is a run of encoded records.
type chunk struct {
	bytes []byte  // nil while it is in a file
	block *[]byte // the memory of bytes
	file  *segment
	at    int64
	size  int
}

// A segment is a temporary file of chunks. It is deleted when its last chunk is released. A crash loses nothing,
// because the records are fetched again.
type segment struct {
	*os.File
	size   int64
	chunks int
}

const segmentBytes = 64 << 20

// A store allocates, spills and frees the chunks of one buffer within a Space.
type store struct {
	space *Space
	open  *segment  // the segment being written, if any
	spent []*[]byte // blocks whose records are all taken, but may still be referenced
}

func (s *store) allocate(size int) chunk {
	block := bufpool.Take(size)
	s.space.memory.Add(int64(cap(*block)))
	return chunk{bytes: *block, block: block}
}

// recycle returns the spent blocks to the pool if reuse is set, and otherwise leaves them to the garbage collector.
func (s *store) recycle(reuse bool) {
	if reuse {
		for _, block := range s.spent {
			if invariant.Enabled { // lets tests catch a use after recycling
				clear((*block)[:cap(*block)])
			}
			bufpool.Give(block)
		}
	}
	clear(s.spent)
	s.spent = s.spent[:0]
}

// release frees a chunk's memory and its part of a segment.
func (s *store) release(c *chunk) {
	s.space.memory.Add(-int64(cap(c.bytes)))
	f := c.file
	if *c = (chunk{}); f == nil {
		return
	}
	if f.chunks--; f.chunks > 0 {
		return
	}
	if s.space.disk.Add(-f.size); f == s.open {
		s.open = nil
	}
	f.discard()
}

func (f *segment) discard() {
	_ = f.Close() // the contents are not needed
	_ = os.Remove(f.Name())
}

func (s *store) spillIfFull(c *chunk) error {
	if s.space.memory.Load() <= s.space.Limit {
		return nil
	}
	f := s.open
	if f == nil || f.size >= segmentBytes {
		file, err := os.CreateTemp(s.space.Dir, "waiting-*.tmp")
		if err != nil {
			return fmt.Errorf("create a spill file for the reordering buffer: %w", err)
		}
		_ = os.Remove(file.Name()) // so that a crash leaves nothing behind; fails on Windows, where an open file cannot be removed
		f = &segment{File: file}
	}
	if _, err := f.WriteAt(c.bytes, f.size); err != nil {
		if f.chunks == 0 {
			f.discard()
		}
		return fmt.Errorf("spill the reordering buffer to disk: %w", err)
	}
	spilled := chunk{file: f, at: f.size, size: len(c.bytes)}
	bufpool.Give(c.block) // safe to reuse: no record of a spilled chunk has been handed out
	s.release(c)
	*c, s.open = spilled, f
	f.size, f.chunks = f.size+int64(c.size), f.chunks+1
	s.space.disk.Add(int64(c.size))
	return nil
}

// load brings a chunk back into memory, if it is in a file.
func (s *store) load(c *chunk) error {
	if c.file == nil {
		return nil
	}
	spilled := *c
	defer s.release(&spilled)
	*c = s.allocate(c.size)
	c.bytes = c.bytes[:spilled.size]
	if _, err := spilled.file.ReadAt(c.bytes, spilled.at); err != nil {
		return fmt.Errorf("read the spilled reordering buffer: %w", err)
	}
	return nil
}
