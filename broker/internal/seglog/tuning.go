// SPDX-License-Identifier: Apache-2.0

package seglog

import "time"

// Tuning is the part of a [Config] that may change while the log is open. Each field has the same default as in Config.
type Tuning struct {
	SegmentBytes       int64
	SegmentAge         time.Duration
	IndexIntervalBytes int
	MaxIndexBytes      int
	Flush              FlushPolicy
	LogAppendTime      bool
	FileDeleteDelay    time.Duration
	ProducerExpiry     time.Duration
}

// With returns c with the fields of t.
func (c Config) With(t Tuning) Config {
	c.SegmentBytes, c.SegmentAge = t.SegmentBytes, t.SegmentAge
	c.IndexIntervalBytes, c.MaxIndexBytes = t.IndexIntervalBytes, t.MaxIndexBytes
	c.Flush, c.LogAppendTime, c.FileDeleteDelay = t.Flush, t.LogAppendTime, t.FileDeleteDelay
	c.ProducerExpiry = t.ProducerExpiry
	return c
}

func (c *Config) tuning() Tuning {
	return Tuning{c.SegmentBytes, c.SegmentAge, c.IndexIntervalBytes, c.MaxIndexBytes, c.Flush, c.LogAppendTime, c.FileDeleteDelay, c.ProducerExpiry}
}

// Tuning returns the current settings.
func (l *Log) Tuning() Tuning {
	if t := l.tuned.Load(); t != nil {
		return *t
	}
	return l.cfg.tuning()
}

// Tune changes the log's configuration from the next append on. Existing segments keep their index interval. On an
// error nothing has changed.
func (l *Log) Tune(t Tuning) error {
	c, err := l.cfg.With(t).withDefaults()
	if err != nil {
		return err
	}
	l.tuned.Store(new(c.tuning()))
	return nil
}
