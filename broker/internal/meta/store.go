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

// A Store holds the metadata of one data directory. It is safe for concurrent use.
type Store struct {
	image atomic.Pointer[Image]

	// changeLock is held during a change, and guards file. It is a channel so that waiting for it can be canceled.
	changeLock chan struct{}
	file       file
	proposer   Proposer // in a cluster, in place of file

	watching sync.Mutex // taken after changeLock; held until the watchers have seen the current image
	watchers []Watcher
}

// A Watcher is called for each change, in order, before [Store.Change] returns. m is the image after the records. If
// there are no records, anything may have changed. A Watcher must not change the metadata.
type Watcher func(m *Image, records []Record)

// Open loads the metadata of a data directory, or creates metadata for a new cluster, and records that the broker
// starts at the time now.
func Open(fsys vfs.FS, dir string, now time.Time, log *slog.Logger) (*Store, error) {
	s := &Store{changeLock: make(chan struct{}, 1), file: file{fs: fsys, name: filepath.Join(dir, FileName), log: log}}
	m, err := s.file.loadOrNew()
	if err != nil {
		return nil, err
	}
	s.image.Store(m)
	// The temporary file and the spare file (space reserved for a full disk) may each become the metadata file, so
	// remove them if other users can read them. Removing the spare file also frees space for the snapshot.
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

// Watch calls w with the current image and no records, and then again after each change.
func (s *Store) Watch(w Watcher) {
	s.watching.Lock()
	defer s.watching.Unlock()
	s.watchers = append(s.watchers, w)
	w(s.Image(), nil)
}

// Change atomically applies the records that the function decide returns for the current image, with no other change in
// between. If Change returns nil, the records are durable. Some errors leave the records applied but not durable: use
// [Failed] to tell.
//
// In a cluster decide may be called several times, and a change that has timed out may still be applied.
func (s *Store) Change(ctx context.Context, decide func(*Image) ([]Record, error)) error {
	select {
	case s.changeLock <- struct{}{}:
		defer s.unlockChanges()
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

func (s *Store) unlockChanges() { <-s.changeLock }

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

// Publish makes m, the image after records, visible to readers and calls the watchers.
func (s *Store) Publish(m *Image, records []Record) {
	s.watching.Lock()
	defer s.watching.Unlock()
	s.image.Store(m)
	for _, w := range s.watchers {
		w(m, records)
	}
}

// KeepRoom reserves disk space for the next change. Each change does so too, but the disk may have been full at the
// time.
func (s *Store) KeepRoom() {
	s.changeLock <- struct{}{}
	defer s.unlockChanges()
	s.file.keepSpare()
}

// Close rewrites the file, if necessary, in the lowest format version that can hold the metadata, so that an earlier
// release can open it. If the rewrite fails, the file stays as it is, with all changes.
func (s *Store) Close() {
	s.changeLock <- struct{}{}
	defer s.unlockChanges()
	if s.file.snapshot <= shortSnapshot {
		return
	}
	if err := s.file.replace(s.Image(), maxSnapshot); err != nil {
		s.file.log.Warn("the metadata was not rewritten", "err", err)
	}
	s.file.keepSpare()
}
