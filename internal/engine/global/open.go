// SPDX-License-Identifier: Apache-2.0

package global

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// open opens the stores. If they do not match the topic, it renames their directory and opens empty ones.
func (t *Table) open(ctx context.Context) error {
	path := t.env.Stores.GlobalDir(t.sub.Name)
	for try := 0; ; try++ {
		err := t.tryOpen(ctx, path)
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if !ok || try > 0 {
			return err
		}
		if err := t.Close(); err != nil {
			t.log.Debug("close stores that are set aside", "topic", t.sub.Name, "err", err)
		}
		t.log.Warn("a global table is set aside and read again from its topic", "topic", t.sub.Name, "path", path, "cause", rebuild.Cause)
		if err := t.env.Stores.Backend.SetAside(path, rebuild.Cause); err != nil {
			return fmt.Errorf("set state aside: %w", err)
		}
	}
}

func (t *Table) tryOpen(ctx context.Context, path string) (err error) {
	if t.db, err = t.env.Stores.OpenDB(path, t.sub); err != nil {
		return err
	}
	base, err := t.db.Base("positions of the topic") // cannot collide: store names have no spaces
	if err != nil {
		return fmt.Errorf("open the positions: %w", err)
	}
	t.positions = statestore.NewKeyValueCore("positions", statestore.CodecOf(serde.Int32), statestore.CodecOf(serde.Bytes), base, statestore.Options{})
	for _, def := range t.sub.Stores {
		if err := t.openStore(def); err != nil {
			return err
		}
	}
	if err := t.loadPositions(ctx); err != nil {
		return err
	}
	t.task, err = task.New(task.Config{
		Sub: t.sub, Stores: t.stores, Out: deadLetterOutputs{t}, Now: time.Now().UnixMilli(), MaxIdle: -1,
		Interceptors: t.env.Interceptors, Policies: t.env.Policies, Pause: t.env.Pause, Report: t.env.Report, Follow: t.env.Follow,
	})
	return err
}

func (t *Table) openStore(def *plan.Store) error {
	base, err := t.db.Base(def.Name)
	if err != nil {
		return fmt.Errorf("open the backing store of %q: %w", def.Name, err)
	}
	st := def.Open(base, t.env.Stores.Options)
	t.stores = append(t.stores, st)
	have, ok, err := base.Header()
	switch {
	case errors.Is(err, statestore.ErrDamaged) || errors.Is(err, statestore.ErrUnusable):
		return taskstore.Rebuild(def.Name, err.Error())
	case err != nil:
		return fmt.Errorf("read the header of store %q: %w", def.Name, err)
	case ok:
		if cause := have.Differs(t.header(st)); cause != "" {
			return taskstore.Rebuild(def.Name, cause)
		}
	}
	return nil
}

// header returns the header of a global store, which identifies its topic and format. The header has no read position,
// because the store holds all partitions. The positions are kept in a separate store, the checkpoint.
func (t *Table) header(s statestore.Core) statestore.Header {
	return statestore.Header{
		Cluster: t.env.Stores.ClusterID, ChangelogID: t.topic().ID, Changelog: t.sub.Name, Partition: -1,
		LeaderEpoch: statestore.NoEpoch, Kind: s.Kind(), Serdes: s.Serdes(), Format: statestore.Format,
		AppliedAt: time.Now().UnixMilli(), // a secondary index detects writes that it has missed by a changed header
	}
}

// partitionHeader returns the checkpoint entry of a partition, without its position.
func (t *Table) partitionHeader(p *partition) statestore.Header {
	return statestore.Header{
		Cluster: t.env.Stores.ClusterID, ChangelogID: t.topic().ID, Changelog: p.Topic, Partition: p.Num, Format: statestore.Format,
	}
}

// loadPositions reads the checkpoint, and checks that each partition's log still has the records that were read.
func (t *Table) loadPositions(ctx context.Context) error {
	var parts []kafkaio.Partition
	for _, p := range t.parts {
		parts = append(parts, p.Partition)
	}
	ranges, err := t.cluster.Ranges(ctx, parts)
	if err != nil {
		return err
	}
	saved := map[*partition]statestore.Header{}
	for _, p := range t.parts {
		p.epoch, p.last = statestore.NoEpoch, topicidentity.Record{}
		p.end.Store(ranges[p.Partition].End)
		b, _, ok, err := statestore.Typed[*statestore.KeyValueStore[int32, []byte]](t.positions).Get(p.Num)
		if err != nil {
			return &taskstore.RebuildError{Cause: err.Error()}
		}
		if !ok {
			p.position.Store(ranges[p.Partition].Start)
			continue
		}
		have, err := statestore.ParseHeader(b)
		if err != nil {
			return &taskstore.RebuildError{Cause: err.Error()}
		}
		p.position.Store(have.Position)
		p.epoch, saved[p] = have.LeaderEpoch, have
		p.last = topicidentity.Record{Offset: have.LastOffset, Sum: have.LastSum}
	}
	causes, err := checkAll(ctx, t.parts, func(ctx context.Context, p *partition) (string, error) {
		have, ok := saved[p]
		if !ok {
			return "", nil
		}
		return taskstore.NewValidator(t.cluster).ValidateHeader(ctx, have, t.partitionHeader(p), ranges[p.Partition])
	})
	if cause := cmp.Or(causes...); err == nil && cause != "" {
		return &taskstore.RebuildError{Cause: cause}
	}
	for _, p := range t.parts {
		if !p.last.IsZero() {
			t.env.Witness(p.Partition, p.last)
		}
	}
	return err
}

// Close closes the stores, without a checkpoint.
func (t *Table) Close() error {
	var errs []error
	if t.producer != nil {
		t.producer.Close()
	}
	for _, st := range t.stores {
		errs = append(errs, st.Close())
	}
	if t.positions != nil {
		errs = append(errs, t.positions.Close())
	}
	if t.db != nil {
		errs = append(errs, t.db.Close())
	}
	t.stores, t.positions, t.db, t.task, t.producer = nil, nil, nil, nil, nil
	return errors.Join(errs...)
}
