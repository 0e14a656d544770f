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

// every returns a function that calls job at an interval until the context ends. A failure of job is logged and does
// not stop the calls.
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

// attempt runs job with a timeout. It logs and returns the error.
func (f *flow) attempt(ctx context.Context, what string, job func(context.Context) error) error {
	bounded, cancel := context.WithTimeout(ctx, 2*transactionTimeout)
	defer cancel()
	err := job(bounded)
	if ctx.Err() == nil {
		f.failures.report(what, err)
	}
	return err
}

// beat returns a function that periodically writes heartbeats for a pair of clusters. As in MirrorMaker 2, it writes
// them to the second cluster.
func (f *flow) beat(from, to *clusterClient) func(context.Context) error {
	out := topicWriter{cluster: to, topic: heartbeats, replicas: f.ReplicationFactor, log: f.log}
	return f.every(f.HeartbeatInterval, "write heartbeats to "+to.alias, func(ctx context.Context) error {
		return out.write(ctx, heartbeatRecord(from.alias, to.alias, time.Now()))
	})
}

// writeOffsetSyncs writes MirrorMaker 2's offset syncs, which pair a source offset with its target offset. After each
// commit, it writes one for the last record copied in each partition.
func (f *flow) writeOffsetSyncs(ctx context.Context, copied <-chan map[ledger.Key]ledger.Point) error {
	out := topicWriter{cluster: f.source, topic: f.internalName("mm2-offset-syncs", f.Target.Alias), replicas: f.ReplicationFactor, log: f.log}
	if f.OffsetSyncsOnTarget {
		out.cluster, out.topic = f.target, f.internalName("mm2-offset-syncs", f.Source.Alias)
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

// A topicWriter writes to one of MirrorMaker 2's topics, which it creates if needed.
type topicWriter struct {
	cluster  *clusterClient
	topic    string
	replicas int16
	log      *slog.Logger
	exists   bool
}

func (o *topicWriter) write(ctx context.Context, records ...*kgo.Record) error {
	if !o.exists {
		if err := o.cluster.ensure(ctx, o.log, o.topic, o.replicas); err != nil {
			return err
		}
	}
	// Do not use ProduceSync, which ignores the end of ctx while a request to a dead broker is in flight.
	results := make(chan error, len(records))
	for _, r := range records {
		o.cluster.client.Produce(ctx, r, func(_ *kgo.Record, err error) { results <- err })
	}
	var failure error
	for range records {
		select {
		case err := <-results:
			failure = cmp.Or(failure, err)
		case <-ctx.Done():
			return fmt.Errorf("topic %s of %s: %w", o.topic, o.cluster.alias, context.Cause(ctx))
		}
	}
	if o.exists = failure == nil; failure != nil {
		o.cluster.client.PurgeTopicsFromProducing(o.topic) // the topic may have been deleted, so forget its id
		return fmt.Errorf("topic %s of %s: %w", o.topic, o.cluster.alias, failure)
	}
	return nil
}

// A failureLog logs a recurring failure at most once a minute, and logs when the operation succeeds again.
type failureLog struct {
	log *slog.Logger

	mu     sync.Mutex
	logged map[string]time.Time
}

func (t *failureLog) report(what string, err error) {
	t.mu.Lock()
	last, failing := t.logged[what]
	due := err != nil && time.Since(last) >= time.Minute
	switch {
	case err == nil:
		delete(t.logged, what)
	case t.logged == nil:
		t.logged = map[string]time.Time{what: time.Now()}
	case due:
		t.logged[what] = time.Now()
	}
	t.mu.Unlock()
	if due {
		t.log.Warn("can't "+what, "error", err)
	} else if err == nil && failing {
		t.log.Info("can " + what + " again")
	}
}
