// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// A Proposer commits changes in a cluster.
type Proposer interface {
	// Propose commits the records if the base image is still the current metadata. Otherwise it returns [ErrConflict].
	// In both cases it returns only once the store has a later image.
	Propose(ctx context.Context, base *Image, records []Record) error
}

// ErrConflict means that a concurrent change was committed first.
var ErrConflict = errors.New("the metadata has changed meanwhile")

// Replicated returns a store whose changes go through p, and whose images arrive through [Store.Publish].
func Replicated(m *Image, p Proposer) *Store {
	s := &Store{changeLock: make(chan struct{}, 1), proposer: p}
	s.image.Store(m)
	return s
}

// propose implements [Store.Change] in a cluster. The caller holds changeLock.
func (s *Store) propose(ctx context.Context, decide func(*Image) ([]Record, error)) error {
	for {
		s.watching.Lock()
		base := s.Image()
		records, err := decide(base)
		s.watching.Unlock()
		if err != nil || len(records) == 0 {
			return err
		}
		if _, err := base.Apply(records...); err != nil {
			return err
		}
		if err := s.proposer.Propose(ctx, base, records); !errors.Is(err, ErrConflict) {
			return err
		}
	}
}

// Found creates a cluster: it returns the first image, in which the founder is the only broker. If the data directory
// was used by a single broker, the image keeps all its metadata, and the founder leads all partitions, each in a new
// leader epoch.
func Found(fsys vfs.FS, dir string, founder Broker, now time.Time, log *slog.Logger) (*Image, error) {
	m, err := (&file{fs: fsys, name: filepath.Join(dir, FileName), log: log}).loadOrNew()
	if err != nil {
		return nil, err
	}
	if m, err = m.Apply(m.nextStart(now)...); err != nil {
		return nil, err
	}
	records := []Record{founder, Configs{Scope: ScopeNode}, Configs{Scope: ScopeBroker, Name: strconv.Itoa(int(founder.ID)), Set: m.NodeConfigs}}
	for t := range m.Topics.All() {
		for i := range t.Partitions {
			records = append(records, m.Alone(&t, i, founder.ID))
		}
	}
	return m.Apply(records...)
}

// EncodeImage returns an image as JSON.
func EncodeImage(m *Image) ([]byte, error) { return json.Marshal(snapshotOf(m)) }

// DecodeImage is the inverse of [EncodeImage].
func DecodeImage(b []byte) (*Image, error) {
	var s snapshot
	if err := json.Unmarshal(b, &s); err != nil {
		return nil, err
	}
	return s.image()
}
