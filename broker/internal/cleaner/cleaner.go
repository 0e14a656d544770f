// SPDX-License-Identifier: Apache-2.0

package cleaner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Config configures a cleaner. All fields are required.
type Config struct {
	RetentionInterval time.Duration // the time between two retention checks
	Logger            *slog.Logger
}

// A Cleaner deletes and compacts old records according to their topics' configs. It runs on two goroutines.
// [Cleaner.RunRetention] deletes expired segments, which is quick. [Cleaner.Run] compacts partitions, starting with the
// one that has the largest uncompacted share (the dirtiest).
type Cleaner struct {
	topics *topics.Registry
	cfg    Config
	log    *slog.Logger

	removed, compactions, failures, read, written atomic.Uint64

	retry map[*topics.Partition]time.Time // owned by Run: when to retry a failed partition

	mu        sync.Mutex
	settings  settings
	interrupt context.CancelFunc // cancels the work that uses the current settings
}

// retryFailed is how long a partition is skipped after its compaction has failed.
const retryFailed = 10 * time.Minute

// New returns a cleaner of all topics of r.
func New(r *topics.Registry, cfg Config) *Cleaner {
	return &Cleaner{
		topics: r, cfg: cfg, log: cfg.Logger,
		settings: settingsOf(r.Configs.Defaults()), interrupt: func() {},
		retry: make(map[*topics.Partition]time.Time),
	}
}

// RunRetention deletes segments until ctx ends.
func (c *Cleaner) RunRetention(ctx context.Context) {
	every(ctx, c.cfg.RetentionInterval, func() { c.retain(ctx, time.Now()) })
}

// Run removes the files of deleted segments and compacts logs, until ctx ends.
func (c *Cleaner) Run(ctx context.Context) {
	for ctx.Err() == nil {
		ctx, s := c.untilChanged(ctx)
		every(ctx, s.pause, func() {
			now := time.Now()
			c.sweep(ctx, now)
			c.compact(ctx, now, s)
		})
	}
}

// every calls fn until ctx ends, with a pause before each call.
func every(ctx context.Context, pause time.Duration, fn func()) {
	for backoff.Sleep(ctx, pause) == nil {
		fn()
	}
}

// each calls fn for every partition that has a log on this broker, until ctx ends.
func (c *Cleaner) each(ctx context.Context, fn func(p *topics.Partition, t *conf.Topic)) {
	for p := range c.topics.Partitions() {
		if ctx.Err() != nil {
			return
		}
		if p = p.Current(); p.Log != nil {
			fn(p, p.Topic.Config())
		}
	}
}

// retain deletes the segments that exceed retention.ms or retention.bytes, and expires idle producers.
func (c *Cleaner) retain(ctx context.Context, now time.Time) {
	c.each(ctx, func(p *topics.Partition, t *conf.Topic) {
		p.Log.ExpireProducers(now)
		p.Log.Age()
		if !t.Delete || t.Mirror != "" { // a copy of another cluster's topic deletes only when its source does
			return
		}
		removed, err := p.Retain(t.Retention(), now)
		switch {
		case err != nil:
			c.logError("retention", p, err)
		case removed > 0:
			c.removed.Add(uint64(removed))
			c.log.Info("segments removed by retention", "topic", p.Topic.Name, "partition", p.Index,
				"segments", removed, "log_start_offset", p.Log.LogStartOffset())
		}
	})
}

// sweep removes the files of deleted segments after file.delete.delay.ms.
func (c *Cleaner) sweep(ctx context.Context, now time.Time) {
	c.each(ctx, func(p *topics.Partition, _ *conf.Topic) {
		if err := p.Log.Sweep(now); err != nil {
			c.logError("remove files", p, err)
		}
	})
	c.closeFiles(ctx)
}

// closeFiles syncs logs until the number of open segment files is within its limit. A file with unsynced bytes cannot
// be closed, and under [seglog.FlushOS] the active segment of every partition that was written to has unsynced bytes.
func (c *Cleaner) closeFiles(ctx context.Context) {
	const atOnce = 64 // the number of logs to sync before the open files are counted again
	handles, synced := c.topics.Handles, 0
	open, limit := handles.Trim()
	c.each(ctx, func(p *topics.Partition, _ *conf.Topic) {
		if open <= limit || p.Log.FlushedOffset() == p.Log.LogEndOffset() || p.Log.Failure() != nil {
			return
		}
		if err := p.Log.Flush(ctx, p.Log.LogEndOffset()); err != nil {
			c.logError("flush", p, err)
			return
		}
		if synced++; synced%atOnce == 0 {
			open, limit = handles.Trim()
		}
	})
	if synced > 0 {
		handles.Trim()
	}
}

// A dirtyLog is a partition that is to be compacted.
type dirtyLog struct {
	p    *topics.Partition
	conf *conf.Topic
	dirt seglog.Dirt
}

// compact compacts the partitions that are dirty enough: first those beyond max.compaction.lag.ms, then the
// dirtiest first.
func (c *Cleaner) compact(ctx context.Context, now time.Time, s settings) {
	list := c.dirty(ctx, now)
	slices.SortStableFunc(list, func(a, b dirtyLog) int {
		if a.dirt.Overdue != b.dirt.Overdue {
			if a.dirt.Overdue {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.dirt.Ratio(), a.dirt.Ratio())
	})
	workers := min(s.threads, len(list))
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			compactor := s.compactor(workers)
			for i := int(next.Add(1)) - 1; i < len(list) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				c.compactOne(ctx, compactor, list[i])
			}
		})
	}
	wg.Wait()
}

// dirty lists the partitions that are to be compacted.
func (c *Cleaner) dirty(ctx context.Context, now time.Time) []dirtyLog {
	for p, at := range c.retry {
		if now.After(at) {
			delete(c.retry, p)
		}
	}
	var list []dirtyLog
	c.each(ctx, func(p *topics.Partition, t *conf.Topic) {
		if _, waits := c.retry[p]; !t.Compact || waits {
			return
		}
		var err error
		if t.MaxCompactionLag > 0 {
			err = p.Log.RollOlder(t.MaxCompactionLag, now)
		}
		d := dirtyLog{p: p, conf: t}
		if err == nil {
			d.dirt, err = p.Log.Dirt(t.Compaction(p.Stable()), now)
		}
		switch {
		case err != nil:
			c.failed(p, err)
		case d.dirt.Cleanable > 0 && (d.dirt.Overdue || d.dirt.Ratio() > t.MinDirtyRatio):
			list = append(list, d)
		}
	})
	return list
}

func (c *Cleaner) compactOne(ctx context.Context, compactor *seglog.Cleaner, d dirtyLog) {
	start := time.Now()
	done, err := compactor.Compact(ctx, d.p.Log, d.conf.Compaction(d.p.Stable()), start)
	c.read.Add(uint64(done.BytesRead))
	c.written.Add(uint64(done.BytesWritten))
	if err != nil {
		c.failed(d.p, err)
		return
	}
	c.compactions.Add(1)
	c.log.Info("compacted", "topic", d.p.Topic.Name, "partition", d.p.Index, "dirty_ratio", d.dirt.Ratio(),
		"bytes_before", done.BytesRead, "bytes_after", done.BytesWritten, "dropped", done.Dropped, "rounds", done.Rounds, "took", time.Since(start))
}

// failed logs that a compaction has failed, and keeps the partition from being compacted for retryFailed.
func (c *Cleaner) failed(p *topics.Partition, err error) {
	if c.logError("compaction", p, err) {
		c.failures.Add(1)
		c.mu.Lock() // other compactions may fail concurrently
		defer c.mu.Unlock()
		c.retry[p] = time.Now().Add(retryFailed)
	}
}

// logError logs err, unless the partition or the broker is closed. It reports whether it logged err.
func (c *Cleaner) logError(what string, p *topics.Partition, err error) bool {
	if errors.Is(err, seglog.ErrClosed) || errors.Is(err, context.Canceled) || p.Gone() != nil {
		return false
	}
	p.Log.Suspect(err)
	c.log.Error(what+" has failed", "topic", p.Topic.Name, "partition", p.Index, "err", err)
	return true
}

// Collectors are the cleaner's metrics.
func (c *Cleaner) Collectors() []prometheus.Collector {
	counter := func(name, help string, v *atomic.Uint64) prometheus.Collector {
		opts := prometheus.CounterOpts{Namespace: "millrace", Subsystem: "broker", Name: name, Help: help}
		return prometheus.NewCounterFunc(opts, func() float64 { return float64(v.Load()) })
	}
	return []prometheus.Collector{
		counter("retention_segments_total", "Segments removed by retention.", &c.removed),
		counter("compactions_total", "Partitions compacted.", &c.compactions),
		counter("compaction_failures_total", "Compactions that have failed.", &c.failures),
		counter("compaction_read_bytes_total", "Bytes of the segments that compactions have rewritten.", &c.read),
		counter("compaction_written_bytes_total", "Bytes that compactions have written to replace those segments.", &c.written),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: "millrace", Subsystem: "broker", Name: "open_segment_files", Help: "Segment files that are open.",
		}, func() float64 { return float64(c.topics.Handles.Open()) }),
	}
}
