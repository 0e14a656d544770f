// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// Config configures a log. Defaults are Kafka's where Kafka has one.
type Config struct {
	FS                 vfs.FS        // Required.
	Dir                string        // Required: a directory that only this partition's log uses.
	SegmentBytes       int64         // Size at which the active segment rolls, at most 2 GiB-1. Default: 1 GiB.
	SegmentAge         time.Duration // segment.ms: the next append rolls an older active segment. Default: 7 days.
	IndexIntervalBytes int           // Log bytes between two index entries. Default: 4096.
	MaxIndexBytes      int           // segment.index.bytes: the next append rolls a segment with a longer index. Default: 10 MiB.
	LogAppendTime      bool          // Stamp records with their append time instead of their create time.
	MaxBatchBytes      int           // Longer batches are rejected. Default: 100 MiB (socket.request.max.bytes).
	Flush              FlushPolicy   // Default: FlushOS.
	ProducerExpiry     time.Duration // producer.id.expiration.ms: idle time after which a producer is forgotten. Default: 24 h.
	FileDeleteDelay    time.Duration // file.delete.delay.ms: how long a removed segment's file is kept. Default: 0 (Kafka: 60 s).
	Handles            *Handles      // Limits open files; logs may share it. Default: a private limit of 64.
	Recent             *Recent       // Caches short batches in memory; logs may share it. Default: none.
	Logger             *slog.Logger  // Default: nothing is logged.

	// OnFlush is called with the duration and result of each sync. It may be called from many goroutines and must not
	// block. Default: none.
	OnFlush func(took time.Duration, err error)
	// OnDamage is called when [Log.Damage] begins to report damage. It must not block. Setting it also makes reads
	// verify the CRCs of the batches that they return. Default: none, which leaves verification to the consumer.
	OnDamage func()
}

// A FlushMode says how durable a batch must be before it is acknowledged.
type FlushMode uint8

const (
	// FlushOS leaves writing to the operating system, as Kafka does by default. An acknowledged batch survives a
	// process crash. A machine crash can lose unsynced batches, which are always a suffix of the log.
	FlushOS FlushMode = iota
	// FlushBatch requires Flush before the acknowledgement, so an acknowledged batch survives a machine crash. Waiting
	// producers share one fsync.
	FlushBatch
	// FlushInterval acknowledges as FlushOS does, and syncs one Interval after the first unsynced batch. A crash loses
	// at most the last Interval.
	FlushInterval
)

// A FlushPolicy is a mode and, for FlushInterval, the interval.
//
// Append never waits for the disk. Under FlushBatch the caller must wait for [Log.Flush] before it acknowledges.
type FlushPolicy struct {
	Mode     FlushMode
	Interval time.Duration // Only for FlushInterval. Default: 1 s.
}

// withDefaults validates c and fills in unset fields.
func (c Config) withDefaults() (Config, error) {
	var errs []error
	if c.FS == nil {
		errs = append(errs, errors.New("config: FS is not set"))
	}
	if c.Dir == "" {
		errs = append(errs, errors.New("config: Dir is not set"))
	}
	setDefault(&c.SegmentBytes, 1<<30)
	c.SegmentBytes = min(c.SegmentBytes, math.MaxInt32)
	setDefault(&c.SegmentAge, 7*24*time.Hour)
	setDefault(&c.IndexIntervalBytes, 4096)
	setDefault(&c.MaxIndexBytes, 10<<20)
	setDefault(&c.MaxBatchBytes, 100<<20)
	setDefault(&c.Flush.Interval, time.Second)
	setDefault(&c.ProducerExpiry, 24*time.Hour)
	if c.Handles == nil {
		c.Handles = NewHandles(64)
	}
	if c.OnFlush == nil {
		c.OnFlush = func(time.Duration, error) {}
	}
	if c.SegmentBytes < 0 || c.SegmentAge < 0 || c.IndexIntervalBytes < 0 || c.MaxIndexBytes < 0 || c.MaxBatchBytes < 0 ||
		c.Flush.Interval < 0 || c.ProducerExpiry < 0 || c.FileDeleteDelay < 0 {
		errs = append(errs, errors.New("config: a size or a duration is negative"))
	}
	if c.Flush.Mode > FlushInterval {
		errs = append(errs, errors.New("config: unknown flush mode"))
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, errors.Join(errs...)
}

func setDefault[T int | int64 | time.Duration](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
