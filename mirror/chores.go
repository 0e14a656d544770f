// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// every returns a part of a session that does a job at an interval. A failure is logged and ends nothing.
func (f *flow) every(interval time.Duration, what string, job func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			_ = f.attempt(ctx, what, job)
			if backoff.Sleep(ctx, interval) != nil {
				return nil
			}
		}
	}
}

// attempt does a job within a time limit. It logs the failure that it returns.
func (f *flow) attempt(ctx context.Context, what string, job func(context.Context) error) error {
	bounded, cancel := context.WithTimeout(ctx, 2*transactionTimeout)
	defer cancel()
	err := job(bounded)
	if ctx.Err() == nil {
		f.troubles.tell(what, err)
	}
	return err
}

// beat writes the heartbeats of the flow between two clusters to the second one, as MirrorMaker 2 does.
func (f *flow) beat(from, to *site) func(context.Context) error {
	out := outlet{site: to, topic: heartbeats, replicas: f.ReplicationFactor, log: f.log}
	return f.every(f.HeartbeatInterval, "write heartbeats to "+to.alias, func(ctx context.Context) error {
		return out.write(ctx, heartbeatRecord(from.alias, to.alias, time.Now()))
	})
}

// writeOffsetSyncs writes the offsets of the last copies of each commit.
func (f *flow) writeOffsetSyncs(ctx context.Context, copied <-chan map[ledger.Key]ledger.Point) error {
	out := outlet{site: f.source, topic: f.internalName("mm2-offset-syncs", f.Target.Alias), replicas: f.ReplicationFactor, log: f.log}
	if f.OffsetSyncsOnTarget {
		out.site, out.topic = f.target, f.internalName("mm2-offset-syncs", f.Source.Alias)
	}
	for last := range copied {
		var records []*kgo.Record
		for key, at := range last {
			records = append(records, offsetSyncRecord(out.topic, key, at))
		}
		_ = f.attempt(ctx, "write offset syncs", func(ctx context.Context) error { return out.write(ctx, records...) })
	}
	return nil
}

// An outlet writes to one of MirrorMaker 2's topics, which it creates if needed.
type outlet struct {
	site     *site
	topic    string
	replicas int16
	log      *slog.Logger
	exists   bool
}

func (o *outlet) write(ctx context.Context, records ...*kgo.Record) error {
	if !o.exists {
		if err := o.site.ensure(ctx, o.log, o.topic, o.replicas); err != nil {
			return err
		}
	}
	// ProduceSync would outlast ctx while a request is on its way to a broker that is gone.
	results := make(chan error, len(records))
	for _, r := range records {
		o.site.client.Produce(ctx, r, func(_ *kgo.Record, err error) { results <- err })
	}
	var failure error
	for range records {
		select {
		case err := <-results:
			failure = cmp.Or(failure, err)
		case <-ctx.Done():
			return fmt.Errorf("topic %s of %s: %w", o.topic, o.site.alias, context.Cause(ctx))
		}
	}
	if o.exists = failure == nil; failure != nil {
		o.site.client.PurgeTopicsFromProducing(o.topic) // the client sticks to the id of a deleted topic
		return fmt.Errorf("topic %s of %s: %w", o.topic, o.site.alias, failure)
	}
	return nil
}

// troubles logs a failure that lasts once a minute, and its end.
type troubles struct {
	log *slog.Logger

	mu   sync.Mutex
	told map[string]time.Time
}

func (t *troubles) tell(what string, err error) {
	t.mu.Lock()
	last, failing := t.told[what]
	due := err != nil && time.Since(last) >= time.Minute
	switch {
	case err == nil:
		delete(t.told, what)
	case t.told == nil:
		t.told = map[string]time.Time{what: time.Now()}
	case due:
		t.told[what] = time.Now()
	}
	t.mu.Unlock()
	if due {
		t.log.Warn("can't "+what, "error", err)
	} else if err == nil && failing {
		t.log.Info("can " + what + " again")
	}
}
