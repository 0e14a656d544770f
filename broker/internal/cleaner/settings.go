// SPDX-License-Identifier: Apache-2.0

package cleaner

import (
	"context"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// settings are the broker's log.cleaner.* configs. The byte limits are shared by all concurrent compactions.
type settings struct {
	threads                    int
	pause                      time.Duration
	mapBytes, writeBytes       int64
	loadFactor, bytesPerSecond float64
}

func settingsOf(d *conf.Defaults) settings {
	return settings{
		threads:        int(d.Int("log.cleaner.threads")),
		pause:          max(d.Duration("log.cleaner.backoff.ms"), time.Millisecond),
		mapBytes:       d.Int("log.cleaner.dedupe.buffer.size"),
		writeBytes:     d.Int("log.cleaner.io.buffer.size"),
		loadFactor:     d.Float("log.cleaner.io.buffer.load.factor"),
		bytesPerSecond: d.Float("log.cleaner.io.max.bytes.per.second"),
	}
}

// compactor returns a cleaner with its share of the limits, for one of n concurrent compactions.
func (s settings) compactor(n int) *seglog.Cleaner {
	return &seglog.Cleaner{
		MapBytes: max(s.mapBytes/int64(n), 1), WriteBytes: max(int(s.writeBytes)/n, 1),
		LoadFactor: s.loadFactor, BytesPerSecond: s.bytesPerSecond / float64(n),
	}
}

// Configure applies the broker's configs. If the cleaner's settings have changed, it stops the running compactions,
// which might otherwise keep an old rate limit for days. They start again after the usual pause.
func (c *Cleaner) Configure(d *conf.Defaults) {
	s := settingsOf(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != c.settings {
		c.settings = s
		c.interrupt()
	}
}

// untilChanged returns the settings, and a context that also ends when they change.
func (c *Cleaner) untilChanged(ctx context.Context) (context.Context, settings) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, c.interrupt = context.WithCancel(ctx)
	return ctx, c.settings
}
