// SPDX-License-Identifier: Apache-2.0

package order

import (
	"fmt"
	"os"
	"sync/atomic"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

// A Space is the memory and the directory that the buffers of an instance share. Writers never wait for readers, so a
// buffer may have to hold all that the fastest writer is ahead of the slowest.
type Space struct {
	Limit int64  // bytes of memory from which chunks go to files
	Chunk int    // the size of a chunk, a power of two, unless a record needs more. Each queue keeps two in memory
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

// A segment is a temporary file of chunks, which goes with the last of them. A crash loses nothing: they are fetched again.
type segment struct {
	*os.File
	size   int64
	chunks int
}

const segmentBytes = 64 << 20

// A store is one buffer's part of a space.
type store struct {
	space *Space
	open  *segment  // the one that is written, if any
	spent []*[]byte // blocks whose records are all taken, and may still be in use
}

func (s *store) allocate(size int) chunk {
	block := bufpool.Take(size)
	s.space.memory.Add(int64(cap(*block)))
	return chunk{bytes: *block, block: block}
}

// recycle gives the spent blocks to other users, or else to the garbage collector.
func (s *store) recycle(reuse bool) {
	if reuse {
		for _, block := range s.spent {
			if invariant.Enabled { // a test notices who still reads it
				clear((*block)[:cap(*block)])
			}
			bufpool.Give(block)
		}
	}
	clear(s.spent)
	s.spent = s.spent[:0]
}

// release gives up a chunk's memory, and its place in a file.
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
	_ = f.Close() // nothing of it is needed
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
			return fmt.Errorf("make a file for records that wait for their turn: %w", err)
		}
		_ = os.Remove(file.Name()) // so that a crash leaves nothing behind; Windows removes no open file
		f = &segment{File: file}
	}
	if _, err := f.WriteAt(c.bytes, f.size); err != nil {
		if f.chunks == 0 {
			f.discard()
		}
		return fmt.Errorf("write records that wait for their turn: %w", err)
	}
	spilled := chunk{file: f, at: f.size, size: len(c.bytes)}
	bufpool.Give(c.block) // none of its records has been taken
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
		return fmt.Errorf("read records that wait for their turn: %w", err)
	}
	return nil
}
