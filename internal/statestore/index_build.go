// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// An index that is new to a backing store with rows is built by a goroutine, in the order of the rows' keys. Each step
// stores how far it has come, so the build continues after a restart. Writes keep the entries before that point up to
// date, and wait for at most one step.

const (
	// A step ends after this many bytes of rows and entries.
	buildStepBytes = 8 << 20
	// buildRetry is the wait after a failed step. A serde may fail because its registry is unreachable.
	buildRetry = 5 * time.Second
)

// buildTurn lets one step run at a time in the process, so that many tasks together take one core and one step's memory.
var buildTurn = make(chan struct{}, 1)

// build completes all indexes, unless ctx ends first.
func (b *indexedBase) build(ctx context.Context) {
	for b.state.Load().unfinished() >= 0 && ctx.Err() == nil {
		select {
		case buildTurn <- struct{}{}:
		case <-ctx.Done():
			return
		}
		ok := b.tryStep()
		<-buildTurn
		if !ok {
			_ = backoff.Sleep(ctx, buildRetry) // the loop checks ctx
		}
	}
}

// tryStep runs one step. It passes a failure on to the queries that wait for the index.
func (b *indexedBase) tryStep() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.step()
	state := *b.state.Load()
	state.stuck = err
	b.state.Store(&state)
	return err == nil
}

// step adds the entries of the next rows to the first unfinished index.
func (b *indexedBase) step() error {
	state, err := b.beginWrite()
	if err != nil {
		return err
	}
	header, _, err := b.Header()
	if err != nil {
		return err
	}
	i := state.unfinished()
	changes, err := b.nextEntries(b.indexes[i], &state.Indexes[i])
	if err != nil {
		return err
	}
	w := &Writes{}
	w.addEntries(changes)
	return b.endWrite(w, state, header)
}

// nextEntries derives the entries of one step, and advances p past their rows.
func (b *indexedBase) nextEntries(x *Index, p *indexProgress) (_ *entryChanges, err error) {
	rows, err := b.Iterate(p.Next, nil, Forward)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Err(), rows.Close()) }()
	changes, value, read := newEntryChanges(x, 0), b.values.New(), 0
	var key []byte
	for p.Whole = true; rows.Next(); read += len(rows.Value()) {
		if read+len(changes.keys.data) >= buildStepBytes {
			p.Whole, p.Next = false, bytes.Clone(rows.Key())
			break
		}
		if err := b.decode(value, rows.Key(), rows.Value()); err != nil {
			return nil, err
		}
		key, _ = x.key(key[:0], value)
		changes.add(key, rows.Key(), false)
	}
	p.count(changes)
	return changes, nil
}
