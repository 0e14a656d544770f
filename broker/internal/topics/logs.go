// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/parallel"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// openAll opens the logs of all topics, several at a time because each waits for syncs after a crash.
func (r *Registry) openAll(ctx context.Context) error {
	if r.cfg.Cluster {
		r.meta.Watch(r.follow) // a log that does not open is reported to the controller
		return nil
	}
	const atOnce = 16
	all := slices.Collect(r.meta.Image().Topics.All())
	errs := make([]error, len(all))
	parallel.Each(len(all), atOnce, func(i int) {
		t := r.newTopicOf(all[i])
		r.warnOfMissing(t, all[i].Partitions)
		var parts []*Partition
		if parts, errs[i] = r.extend(ctx, t, &all[i]); errs[i] == nil {
			r.publish(t, parts)
		}
	})
	return errors.Join(errs...)
}

// warnOfMissing logs the partitions whose directory is missing. Someone else must have removed it, because the broker
// makes directories durable before it adds the topic to the metadata file.
func (r *Registry) warnOfMissing(t *Topic, n int32) {
	for i := range int(n) {
		dir := r.partitionDir(t.ID, i)
		if _, err := r.cfg.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			r.log.Error("the directory of a partition is missing: it starts empty", "topic", t.Name, "partition", i, "dir", dir)
		}
	}
}

// openers returns how many goroutines open n logs.
func openers(n int) int {
	const most, each = 16, 8
	return min((n+each-1)/each, most)
}

// extend opens the logs that t lacks according to its metadata tm, and returns all partitions. It durably creates
// missing directories. After an error it closes the logs that it has opened.
func (r *Registry) extend(ctx context.Context, t *Topic, tm *meta.Topic) ([]*Partition, error) {
	old := t.Partitions()
	opened := make([]*Partition, int(tm.Partitions)-len(old))
	dir := r.topicDir(t.ID)
	var made atomic.Bool
	err := parallel.UntilError(context.WithoutCancel(ctx), len(opened), openers(len(opened)), func(_ context.Context, i int) (err error) {
		at := len(old) + i
		pdir := r.partitionDir(t.ID, at)
		if _, err := r.cfg.FS.Stat(pdir); err != nil {
			made.Store(true)
		}
		if opened[i], err = r.openPartition(ctx, t, r.meta.Image().Alone(tm, int32(at), r.cfg.Node), pdir); err != nil {
			return fmt.Errorf("open partition %s-%d: %w", t.Name, at, err)
		}
		return nil
	})
	if err == nil && made.Load() {
		err = syncDirs(r.cfg.FS, dir, r.topicsDir())
	}
	if err != nil {
		opened = slices.DeleteFunc(opened, func(p *Partition) bool { return p == nil })
		return nil, errors.Join(err, closeLogs(opened))
	}
	return append(slices.Clone(old), opened...), nil
}

func (r *Registry) openLog(t *Topic, dir string, onDamage func()) (*seglog.Log, error) {
	cfg := seglog.Config{
		FS: r.cfg.FS, Dir: dir, Logger: r.log, Handles: r.Handles, Recent: r.Recent, OnFlush: r.cfg.OnFlush,
		MaxBatchBytes: r.cfg.MaxBatchBytes, OnDamage: onDamage,
	}
	return seglog.Open(cfg.With(t.Config().Tuning(r.cfg.Flush)))
}

func (r *Registry) openPartition(ctx context.Context, t *Topic, state meta.Partition, dir string) (*Partition, error) {
	log, err := r.openLog(t, dir, nil)
	if err != nil {
		return nil, err
	}
	p, err := r.newPartition(ctx, t, state, log, 0)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return p, nil
}

// closeLogs closes the logs of partitions, a few at a time because each may wait for an fsync.
func closeLogs(parts []*Partition) error {
	const atOnce = 8
	errs := make([]error, len(parts))
	parallel.Each(len(parts), atOnce, func(i int) {
		p := parts[i]
		if p.drop(seglog.ErrClosed); p.Log == nil {
			errs[i] = p.broken
		} else if err := p.Log.Close(); err != nil {
			errs[i] = fmt.Errorf("close %s-%d: %w", p.Topic.Name, p.Index, err)
		}
	})
	return errors.Join(errs...)
}

func syncDirs(fsys vfs.FS, dirs ...string) error {
	for _, d := range dirs {
		if err := fsys.SyncDir(d); err != nil {
			return fmt.Errorf("sync %s: %w", d, err)
		}
	}
	return nil
}
