// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// A Store has the metadata of one data directory. Its methods may be called from many goroutines.
type Store struct {
	image atomic.Pointer[Image]

	// turn is a lock that is held during a change, and guards file. Waiting for it can be cancelled.
	turn     chan struct{}
	file     file
	proposer Proposer // in a cluster, in place of file

	watching sync.Mutex // taken after turn; held while the watchers are behind the image
	watchers []Watcher
}

// A Watcher is told of each change, in order, before [Store.Change] returns. m is the image after the records.
// Without records, anything may have changed. It must not change the metadata.
type Watcher func(m *Image, records []Record)

// Open loads the metadata of a data directory, or makes that of a new cluster, and begins an incarnation at now.
func Open(fsys vfs.FS, dir string, now time.Time, log *slog.Logger) (*Store, error) {
	s := &Store{turn: make(chan struct{}, 1), file: file{fs: fsys, name: filepath.Join(dir, FileName), log: log}}
	m, err := s.file.loadOrNew()
	if err != nil {
		return nil, err
	}
	s.image.Store(m)
	// Both may become the metadata file. The space of the spare is free for the snapshot then.
	if err := errors.Join(s.file.dropPublic(s.file.temp()), s.file.dropPublic(s.file.spare())); err != nil {
		return nil, err
	}
	if err := s.commit(m.nextStart(now)); err != nil {
		return nil, err
	}
	s.file.keepSpare()
	return s, nil
}

// Image returns the metadata as it is now.
func (s *Store) Image() *Image { return s.image.Load() }

// Watch calls w with the present image and no records, and from then on after each change.
func (s *Store) Watch(w Watcher) {
	s.watching.Lock()
	defer s.watching.Unlock()
	s.watchers = append(s.watchers, w)
	w(s.Image(), nil)
}

// Change applies the records that decide returns for the present image: all or none, and with no other change
// in between. If it returns nil, they are durable. After an error, [Failed] says whether they were applied.
//
// In a cluster decide may be called several times, and a change that has timed out may still be applied.
func (s *Store) Change(ctx context.Context, decide func(*Image) ([]Record, error)) error {
	select {
	case s.turn <- struct{}{}:
		defer s.endTurn()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.proposer != nil {
		return s.propose(ctx, decide)
	}
	records, err := decide(s.Image())
	if err != nil || len(records) == 0 {
		return err
	}
	if err = s.commit(records); err == nil {
		s.file.keepSpare()
	}
	return err
}

// Apply is [Store.Change] for records that don't depend on the image.
func (s *Store) Apply(ctx context.Context, records ...Record) error {
	return s.Change(ctx, func(*Image) ([]Record, error) { return records, nil })
}

func (s *Store) endTurn() { <-s.turn }

func (s *Store) commit(records []Record) error {
	m, err := s.Image().Apply(records...)
	if err != nil {
		return err
	}
	if err = s.file.save(m, records); err != nil {
		err = fmt.Errorf("save metadata: %w", err)
	}
	if Failed(err) {
		return err
	}
	s.Publish(m, records)
	return err
}

// Publish shows readers and watchers the image after records.
func (s *Store) Publish(m *Image, records []Record) {
	s.watching.Lock()
	defer s.watching.Unlock()
	s.image.Store(m)
	for _, w := range s.watchers {
		w(m, records)
	}
}

// KeepRoom reserves space on the disk for the next change, if there was none after the last.
func (s *Store) KeepRoom() {
	s.turn <- struct{}{}
	defer s.endTurn()
	s.file.keepSpare()
}

// Close leaves a file of the lowest version that can hold the metadata, so that an earlier release can open
// it. If that fails, the file stays as it is, with all changes.
func (s *Store) Close() {
	s.turn <- struct{}{}
	defer s.endTurn()
	if s.file.snapshot <= shortSnapshot {
		return
	}
	if err := s.file.replace(s.Image(), maxSnapshot); err != nil {
		s.file.log.Warn("the metadata was not rewritten", "err", err)
	}
	s.file.keepSpare()
}
