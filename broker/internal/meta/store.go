// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// A Store has the metadata of one data directory. Its methods may be called from many goroutines.
type Store struct {
	image atomic.Pointer[Image]

	// turn is a lock that is held during a change, and guards the fields below. Waiting for it can be cancelled.
	turn     chan struct{}
	file     file
	watchers []Watcher
}

// A Watcher is told of each change, in order, before [Store.Change] returns. m is the image after the records.
// It must not change the metadata.
type Watcher func(m *Image, records []Record)

// Open loads the metadata of a data directory, or makes that of a new cluster, and begins an incarnation at now.
func Open(fsys vfs.FS, dir string, now time.Time, log *slog.Logger) (*Store, error) {
	s := &Store{turn: make(chan struct{}, 1), file: file{fs: fsys, name: filepath.Join(dir, FileName), log: log}}
	m, err := s.file.load()
	if errors.Is(err, fs.ErrNotExist) {
		var id [16]byte
		rand.Read(id[:])
		m, err = &Image{ClusterID: base64.RawURLEncoding.EncodeToString(id[:]), Incarnation: -1}, nil
	}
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
	s.turn <- struct{}{}
	defer s.endTurn()
	s.watchers = append(s.watchers, w)
	w(s.Image(), nil)
}

// Change applies the records that decide returns for the present image: all or none, and with no other change
// in between. If it returns nil, they are durable. After an error, [Failed] says whether they were applied.
func (s *Store) Change(ctx context.Context, decide func(*Image) ([]Record, error)) error {
	select {
	case s.turn <- struct{}{}:
		defer s.endTurn()
	case <-ctx.Done():
		return ctx.Err()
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
	s.image.Store(m)
	for _, w := range s.watchers {
		w(m, records)
	}
	return err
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
		s.file.log.Warn("the metadata was not written anew", "err", err)
	}
	s.file.keepSpare()
}
