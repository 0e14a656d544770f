// SPDX-License-Identifier: Apache-2.0

package engine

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
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// open opens the stores. Those that do not fit are set aside, and read from the start.
func (g *global) open(ctx context.Context) error {
	path := g.app.stores.GlobalDir(g.sub.Name)
	for try := 0; ; try++ {
		err := g.tryOpen(ctx, path)
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if !ok || try > 0 {
			return err
		}
		if err := g.close(); err != nil {
			g.app.log.Debug("close stores that are set aside", "topic", g.sub.Name, "err", err)
		}
		g.app.log.Warn("a global table is set aside and read again from its topic", "topic", g.sub.Name, "path", path, "cause", rebuild.Cause)
		if err := g.app.cfg.Stores.SetAside(path, rebuild.Cause); err != nil {
			return fmt.Errorf("set state aside: %w", err)
		}
	}
}

func (g *global) tryOpen(ctx context.Context, path string) (err error) {
	if g.db, err = g.app.stores.OpenDB(path, g.sub); err != nil {
		return err
	}
	base, err := g.db.Base("positions of the topic") // no store has a name with a space
	if err != nil {
		return fmt.Errorf("open the positions: %w", err)
	}
	g.noted = state.NewKeyValueCore("positions", state.CodecOf(serde.Int32), state.CodecOf(serde.Bytes), base, state.Options{})
	for _, def := range g.sub.Stores {
		if err := g.openStore(def); err != nil {
			return err
		}
	}
	if err := g.locate(ctx); err != nil {
		return err
	}
	g.task, err = task.New(task.Config{
		Sub: g.sub, Stores: g.stores, Out: deadOutputs{g}, Now: time.Now().UnixMilli(), MaxIdle: -1, Interceptors: g.app.cfg.Interceptors,
		Policies: g.app.cfg.Policies, Pause: func(ms int64) error { return backoff.Sleep(g.app.hard, time.Duration(ms)*time.Millisecond) },
		Report: func(e *task.RecordError) { g.failures.report(g.app.log, e) },
	})
	return err
}

func (g *global) openStore(def *plan.Store) error {
	base, err := g.db.Base(def.Name)
	if err != nil {
		return fmt.Errorf("open the base of store %q: %w", def.Name, err)
	}
	o := def.Open(base, g.app.cfg.StoreOptions)
	g.stores = append(g.stores, o)
	have, ok, err := base.Header()
	switch {
	case errors.Is(err, state.ErrDamaged) || errors.Is(err, state.ErrUnusable):
		return &taskstore.RebuildError{Cause: fmt.Sprintf("store %q: %v", def.Name, err)}
	case err != nil:
		return fmt.Errorf("read the header of store %q: %w", def.Name, err)
	case ok:
		if cause := have.Differs(g.header(o)); cause != "" {
			return &taskstore.RebuildError{Cause: fmt.Sprintf("store %q: %s", def.Name, cause)}
		}
	}
	return nil
}

// header is that of a global store: it holds all partitions, so it says nothing of
// how far it is.
func (g *global) header(s state.Core) state.Header {
	return state.Header{
		Cluster: g.app.stores.ClusterID, ChangelogID: g.app.topics.Load().Topics[g.sub.Name].ID, Changelog: g.sub.Name, Partition: -1,
		LeaderEpoch: state.NoEpoch, Kind: s.Kind(), Serdes: s.Serdes(), Format: state.Format,
	}
}

// place is what is noted of a partition, but for the position.
func (g *global) place(p *globalPart) state.Header {
	return state.Header{
		Cluster: g.app.stores.ClusterID, ChangelogID: g.app.topics.Load().Topics[p.Topic].ID, Changelog: p.Topic, Partition: p.Num, Format: state.Format,
	}
}

// locate finds where to read each partition from, and whether what was read of it is
// still true.
func (g *global) locate(ctx context.Context) error {
	var parts []kafkaio.Partition
	for _, p := range g.parts {
		parts = append(parts, p.Partition)
	}
	ranges, err := g.app.cluster.Ranges(ctx, parts)
	if err != nil {
		return err
	}
	noted := map[*globalPart]state.Header{}
	for _, p := range g.parts {
		p.epoch, p.last = state.NoEpoch, topicidentity.Record{}
		p.end.Store(ranges[p.Partition].End)
		b, _, ok, err := state.Typed[*state.KeyValueStore[int32, []byte]](g.noted).Get(p.Num)
		if err != nil {
			return &taskstore.RebuildError{Cause: err.Error()}
		}
		if !ok {
			p.position.Store(ranges[p.Partition].Start)
			continue
		}
		have, err := state.ParseHeader(b)
		if err != nil {
			return &taskstore.RebuildError{Cause: err.Error()}
		}
		p.position.Store(have.Position)
		p.epoch, noted[p] = have.LeaderEpoch, have
		p.last = topicidentity.Record{Offset: have.LastOffset, Sum: have.LastSum}
	}
	causes, err := checkAll(ctx, g.parts, func(ctx context.Context, p *globalPart) (string, error) {
		have, ok := noted[p]
		if !ok {
			return "", nil
		}
		return taskstore.NewValidator(g.app.cluster).ValidateHeader(ctx, have, g.place(p), ranges[p.Partition])
	})
	if cause := cmp.Or(causes...); err == nil && cause != "" {
		return &taskstore.RebuildError{Cause: cause}
	}
	for _, p := range g.parts {
		if !p.last.IsZero() {
			g.app.witnesses.note(p.Partition, p.last)
		}
	}
	return err
}

func (g *global) close() error {
	var errs []error
	if g.lane != nil {
		g.lane.Close()
	}
	for _, o := range g.stores {
		errs = append(errs, o.Close())
	}
	if g.noted != nil {
		errs = append(errs, g.noted.Close())
	}
	if g.db != nil {
		errs = append(errs, g.db.Close())
	}
	g.stores, g.noted, g.db, g.task, g.lane = nil, nil, nil, nil, nil
	return errors.Join(errs...)
}
