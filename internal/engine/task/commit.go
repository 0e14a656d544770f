// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// A Sealed is a task's part of a commit: the changes of its stores and the positions of its inputs. A store collects
// its changes in a write buffer. A commit freezes that buffer, so that it can be written to the changelog while the
// task continues with a new one.
type Sealed struct {
	Layers []SealedLayer       // of the stores that changed
	Next   map[string]Position // by topic, for each topic that has a position
	Number int64               // number of the commit, higher than all earlier ones
	// Metadata holds the task's encoded times, to be committed with the offsets.
	Metadata map[string]string // by topic
	// Unfinished reports that records before Next may have further results.
	Unfinished bool

	imports []*Import
	// Tally counts the records of the commit, in a run to an end.
	Tally Tally
}

// A SealedLayer is a frozen write buffer: the changes of one store between two commits.
type SealedLayer struct {
	Store statestore.Core
	Layer *statestore.WriteBuffer
}

// Folds reports whether any operator coalesces updates until a commit. The results then depend on the commit interval.
func (t *Task) Folds() bool { return len(t.hooks) > 0 }

// Seal prepares a commit. It runs the commit hooks in graph order, waits for all calls, and freezes the write buffers
// of the stores. Records that the hooks emit are part of the commit. After an error the task is unusable.
func (t *Task) Seal() (*Sealed, error) {
	if err := t.BeginSeal(); err != nil {
		return nil, err
	}
	if err := t.queues.settle(); err != nil {
		return nil, err
	}
	for _, s := range t.combining {
		if err := s.flush(); err != nil {
			return nil, fmt.Errorf("task %s: commit: %w", t.id, err)
		}
	}
	t.sealing = false
	if t.queues != nil {
		t.queues.quota.end(t.path.count)
	}
	t.saved.number++
	sealed := &Sealed{Next: map[string]Position{}, Metadata: map[string]string{}, Number: t.saved.number, Unfinished: t.Unfinished()}
	for _, in := range t.inputs.all {
		if in.next.Offset >= 0 {
			sealed.Next[in.topic] = in.position()
			sealed.Metadata[in.topic] = t.metadata(in, sealed.Next[in.topic].Offset)
		}
	}
	if t.end.run != nil {
		sealed.Tally = t.takeTally()
	}
	var err error
	if sealed.imports, err = t.putImports(); err != nil {
		return nil, err
	}
	for _, s := range t.stores {
		l, err := s.Seal()
		if err != nil {
			return nil, fmt.Errorf("task %s: seal store %q: %w", t.id, s.Name(), err)
		}
		if l != nil {
			sealed.Layers = append(sealed.Layers, SealedLayer{s, l})
		}
	}
	return sealed, nil
}

// Commit writes the frozen write buffers to the backing stores. The owner calls it once the changelog records are
// acknowledged and the offsets are committed. header returns the header to write with a store's buffer.
func (t *Task) Commit(sealed *Sealed, header func(s statestore.Core) statestore.Header) error {
	for _, l := range sealed.Layers {
		if err := l.Store.Commit(l.Layer, header(l.Store)); err != nil {
			return fmt.Errorf("task %s: commit store %q: %w", t.id, l.Store.Name(), err)
		}
	}
	for _, im := range sealed.imports {
		close(im.Committed)
	}
	return nil
}

// Discard drops all uncommitted changes, returning the stores to their state at the last Commit.
func (t *Task) Discard() {
	for _, s := range t.stores {
		s.Discard()
	}
}
