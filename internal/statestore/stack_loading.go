// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"slices"
)

// A loading is the last batch of a restore, which is not in the backing store yet. It is also the store's oldest write
// buffer, so the store is usable during the bulk load.
type loading struct {
	buffer *WriteBuffer
	header Header
	done   chan struct{} // closed when the load has ended; nil before it starts
	err    error         // valid once done is closed
}

// A batch that is smaller than RestoreBytes / minLoading is loaded synchronously.
const minLoading = 16

// addRestored takes the last batch of a restore. The batch is loaded in the background once no other store is being
// restored. If it is small, or memory is short, it is loaded before addRestored returns.
func (s *stack) addRestored(l *WriteBuffer) error {
	if !s.headerPending {
		return nil
	}
	s.dropView()
	s.loading, s.headerPending = &loading{buffer: l, header: s.header}, false
	s.buffers, s.commits, s.committed = []*WriteBuffer{l}, []commit{{s.header, l.bytes()}}, 1
	s.bufferBytes, s.cachedBuffers = s.bufferBytes+l.bytes(), 0
	s.publish()
	if l.bytes() < s.opt.RestoreBytes/minLoading || !s.opt.Budget.MayLoad() {
		return s.waitLoaded()
	}
	return nil
}

// load writes a buffer into a backing store that has all earlier changes.
func load(base BackingStore, l *WriteBuffer, h Header) error { return base.Load(allOf(l).writes(), h) }

// start loads the write buffer in a goroutine, which waitLoaded waits for.
func (p *loading) start(base BackingStore) {
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		p.err = load(base, p.buffer, p.header)
	}()
}

// pollLoading starts the load if it is due, and drops the buffer once the load has finished.
func (s *stack) pollLoading() {
	switch p := s.loading; {
	case p == nil:
	case p.done == nil:
		if s.opt.Budget.ShouldLoad() {
			p.start(s.base)
		}
	default:
		select {
		case <-p.done:
			_ = s.waitLoaded() // the next call that changes the backing store returns the failure
		default:
		}
	}
}

// waitLoaded waits until the backing store has the last batch of the restore.
func (s *stack) waitLoaded() error {
	p := s.loading
	if p == nil {
		return nil
	}
	if p.done == nil {
		p.start(s.base)
	}
	<-p.done
	if p.err != nil {
		return fmt.Errorf("restore store %s: %w", s.name, p.err)
	}
	s.loading = nil
	s.forgetKeys()
	s.buffers, s.commits = slices.Clone(s.buffers[1:]), s.commits[1:]
	s.committed--
	s.bufferBytes -= p.buffer.bytes()
	s.publish()
	return nil
}
