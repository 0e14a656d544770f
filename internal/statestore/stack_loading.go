// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"slices"
)

// A loading is the last part of a restore, which the base does not have yet. It is the store's oldest
// layer, so the store can be used while the base loads it.
type loading struct {
	layer  *Layer
	header Header
	done   chan struct{} // closed when the load has ended; nil before it starts
	err    error         // valid once done is closed
}

// leastLoading: a layer smaller than RestoreBytes / leastLoading is loaded at once.
const leastLoading = 16

// addRestored takes the last part of a restore. The base loads it in the background once no other store
// is being restored. If it is small, or memory is short, the base loads it before addRestored returns.
func (s *stack) addRestored(l *Layer) error {
	if !s.headerPending {
		return nil
	}
	s.dropView()
	s.loading, s.headerPending = &loading{layer: l, header: s.header}, false
	s.layers, s.commits, s.committed = []*Layer{l}, []commit{{s.header, l.bytes()}}, 1
	s.layerBytes, s.cachedLayers = s.layerBytes+l.bytes(), 0
	s.publish()
	if l.bytes() < s.opt.RestoreBytes/leastLoading || !s.opt.Budget.MayLoad() {
		return s.waitLoaded()
	}
	return nil
}

// load writes a layer into a base that holds all that came before the layer.
func load(base Base, l *Layer, h Header) error { return base.Load(allOf(l).writes(), h) }

// start loads the layer in a goroutine, which waitLoaded waits for.
func (p *loading) start(base Base) {
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		p.err = load(base, p.layer, p.header)
	}()
}

// pollLoading starts the load if it is time for it, and drops the layer if the base has it.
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
			_ = s.waitLoaded() // the next call that changes the base returns the failure
		default:
		}
	}
}

// waitLoaded waits until the base has the last part of the restore.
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
	s.layers, s.commits = slices.Clone(s.layers[1:]), s.commits[1:]
	s.committed--
	s.layerBytes -= p.layer.bytes()
	s.publish()
	return nil
}
