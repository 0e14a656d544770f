// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// An OffsetStore reads and changes the offsets of the connectors in [Config].Connectors, without running them. It must
// be closed.
type OffsetStore struct{ w *Worker }

// OpenOffsets connects like [Start] but joins no group, so it does not disturb a worker that runs the connectors.
func OpenOffsets(ctx context.Context, cfg Config) (*OffsetStore, error) {
	access, err := cfg.kafkaConfig()
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	if len(cfg.Connectors) == 0 {
		return nil, errors.New("connect: the config has no connectors")
	}
	var fixed []*definition
	for _, name := range slices.Sorted(maps.Keys(cfg.Connectors)) {
		d := define(cfg.Plugins, name, cfg.Connectors[name])
		d.target, fixed = Stopped, append(fixed, d)
	}
	w := &Worker{cfg: cfg, access: access}
	if err := w.open(ctx, fixed); err != nil {
		w.release()
		return nil, err
	}
	return &OffsetStore{w}, nil
}

// Offsets returns a connector's committed offsets.
func (s *OffsetStore) Offsets(ctx context.Context, name string) (Offsets, error) {
	return s.w.Offsets(ctx, name)
}

// Reset deletes a connector's offsets, so that it starts over. It returns [ErrNotStopped] while a worker runs the
// connectors.
func (s *OffsetStore) Reset(ctx context.Context, name string) error {
	if err := s.awaitStopped(ctx); err != nil {
		return err
	}
	return s.w.ResetOffsets(ctx, name)
}

// Alter changes some offsets of a connector. It returns [ErrNotStopped] while a worker runs the connectors.
func (s *OffsetStore) Alter(ctx context.Context, name string, o Offsets) error {
	if err := s.awaitStopped(ctx); err != nil {
		return err
	}
	return s.w.AlterOffsets(ctx, name, o)
}

// awaitStopped waits for the workers' group to become empty. It waits long enough for the session of a killed worker to
// expire, and then returns [ErrNotStopped].
func (s *OffsetStore) awaitStopped(ctx context.Context) error {
	wait, cancel := context.WithTimeoutCause(ctx, s.w.cfg.Session*3/2, ErrNotStopped)
	defer cancel()
	err := awaitEmpty(wait, kadm.NewClient(s.w.client), s.w.group)
	if err != nil && wait.Err() != nil {
		return context.Cause(wait)
	}
	return err
}

// Close disconnects.
func (s *OffsetStore) Close() { s.w.release() }
