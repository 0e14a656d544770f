// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// A flow is a [Flow] that runs in this process. Several processes may run the same Flow, but only one owns it at a
// time. The ledger, a compacted topic on the target, names the owner and records how far it has copied.
type flow struct {
	*settings
	source, target *clusterClient
	log            *slog.Logger
	failures       failureLog
	meter          meter

	me        string // the name under which this process owns the flow
	positions *tail[ledger.Ledger]
	entered   bool // this process has owned the flow at some time
	fenced    bool // the last session ended because this process was fenced
	// shortened holds the end offsets of target partitions that were found to have lost records. An entry stays until a
	// commit has rewound the partition's position.
	shortened map[ledger.Key]int64
}

func openFlow(s *settings, log *slog.Logger) (_ *flow, err error) {
	host, _ := os.Hostname()
	f := &flow{settings: s, log: log.With("flow", s.String()), me: fmt.Sprintf("%s:%d:%.6s", host, os.Getpid(), rand.Text())}
	f.failures.log, f.shortened = f.log, map[ledger.Key]int64{}
	if f.source, err = openCluster(s.Source, f.log); err != nil {
		return nil, err
	}
	if f.target, err = openCluster(s.Target, f.log); err != nil {
		f.source.client.Close()
		return nil, err
	}
	f.positions = ledgerTail(f.target, s.positionsName(s.Source))
	return f, nil
}

func ledgerTail(s *clusterClient, topic string) *tail[ledger.Ledger] {
	return &tail[ledger.Ledger]{cluster: s, topic: topic, apply: (*ledger.Ledger).Apply}
}

func (f *flow) close() {
	f.source.client.Close()
	f.target.client.Close()
}

var errOneCluster = errors.New("source and target are the same cluster")

// isConfigError reports whether an error at startup is caused by the config, so that no retry can fix it.
func isConfigError(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, errOneCluster) || errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// run starts one session after another until ctx ends. A session lasts until the first failure.
func (f *flow) run(ctx context.Context) error {
	delays := backoff.Exponential{First: 100 * time.Millisecond, Max: 10 * time.Second}
	for pause := delays.First; ; pause = delays.After(pause) {
		began := time.Now()
		err := f.session(ctx)
		switch {
		case ctx.Err() != nil:
			if err != nil && !errors.Is(err, context.Canceled) {
				f.log.Warn("stopped without a last commit", "error", err)
			}
			return nil
		case !f.entered && isConfigError(err):
			return fmt.Errorf("mirror %s: %w", f, err)
		case time.Since(began) > delays.Max:
			pause = delays.First
		}
		f.fenced = f.fenced || isFenced(err)
		f.meter.restarts.Add(1)
		f.log.Warn("interrupted, resuming from the last commit", "error", err, "pause", pause)
		if backoff.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// session claims the flow and runs it until ctx ends or something fails.
func (f *flow) session(ctx context.Context) error {
	if err := f.checkEnds(ctx); err != nil {
		return err
	}
	if err := f.target.ensure(ctx, f.log, f.positions.topic, f.ReplicationFactor); err != nil {
		return err
	}
	if err := f.standBy(ctx); err != nil {
		return err
	}
	p, err := openProducer(f.target)
	if err != nil {
		return err
	}
	defer p.client.Close()
	if err := f.claim(ctx, p); err != nil {
		return err
	}
	f.log.Info("active", "transactions", p.id != "")
	defer f.meter.deactivate()

	follower := newFollower(f)
	copier := newCopier(f, p, follower)
	parts := []func(context.Context) error{follower.run, copier.run}
	if !f.NoOffsetSyncs {
		parts = append(parts, func(ctx context.Context) error { return f.writeOffsetSyncs(ctx, copier.copied) })
	}
	if p.id == "" {
		parts = append(parts, f.watchOwner(f.positions.next))
	}
	if f.CheckpointInterval > 0 {
		parts = append(parts, f.every(f.CheckpointInterval, "translate the offsets of groups", newGroups(f, p.id != "").sync))
	}
	if f.HeartbeatInterval > 0 {
		parts = append(parts, f.beat(f.source, f.target))
		// Also write heartbeats on the source, unless the opposite flow does. This flow then copies them to the target.
		if f.opposite == nil || f.opposite.HeartbeatInterval < 0 {
			parts = append(parts, f.beat(f.target, f.source))
		}
	}
	return runAll(ctx, parts...)
}

// checkEnds contacts both clusters before this process first claims the flow. A process that can't reach them must not
// take the flow from one that can.
func (f *flow) checkEnds(ctx context.Context) error {
	if f.entered {
		return nil
	}
	source, err := f.source.layout(ctx)
	if err != nil {
		return err
	}
	target, err := f.target.layout(ctx)
	if err == nil && source.id == target.id && slices.Equal(source.brokers, target.brokers) {
		return errOneCluster
	}
	return err
}

// standBy waits as long as another process owns the flow and keeps committing. A process that has just started does not
// wait, because it usually replaces one that was killed.
func (f *flow) standBy(ctx context.Context) error {
	told := false
	for seen, since := int64(-1), time.Now(); f.entered; {
		if err := f.positions.catchUp(ctx, topicreader.LastStable); err != nil {
			return err
		}
		if f.positions.next != seen {
			seen, since = f.positions.next, time.Now()
		}
		// If this process was fenced, the ledger may still name it as the owner, until the new owner commits its claim.
		owner := f.positions.state.Owner
		if owner == "" || owner == f.me && !f.fenced || time.Since(since) >= f.TakeoverAfter {
			break
		}
		if !told && owner != f.me {
			f.log.Info("standing by", "active", owner)
			told = true
			f.meter.standBy()
		}
		if err := backoff.Sleep(ctx, f.TakeoverAfter/15); err != nil {
			return err
		}
	}
	f.fenced = false
	return nil
}

// claim makes this process the flow's owner. It fences the previous owner, and reads the ledger as that owner left it.
func (f *flow) claim(ctx context.Context, p *producer) error {
	id := "millrace-mirror-" + f.String()
	if f.Transactions == Never {
		id = ""
	}
	err := p.begin(ctx, id)
	if f.Transactions == IfAllowed && rejectsTransactions(err) {
		f.log.Warn("writing without transactions: a crash repeats records", "cause", err)
		err = p.begin(ctx, "")
	}
	if err != nil {
		return err
	}
	f.entered = true
	if err := p.save(ctx, f.positions.topic, []ledger.Record{ledger.Claim(f.me)}); err != nil {
		return err
	}
	if err := p.commit(ctx); err != nil {
		return err
	}
	return f.positions.catchUp(ctx, topicreader.HighWatermark)
}

// watchOwner returns a function that ends the session when another process claims the flow. The function reads the
// ledger's topic starting at the offset from. Sessions without transactions need it, because the broker does not fence
// them.
func (f *flow) watchOwner(from int64) func(context.Context) error {
	claims := &tail[ledger.Ledger]{cluster: f.target, topic: f.positions.topic, next: from, state: ledger.Ledger{Owner: f.me}, apply: (*ledger.Ledger).ApplyOwner}
	return func(ctx context.Context) error {
		for backoff.Sleep(ctx, f.CommitInterval) == nil {
			if err := claims.catchUp(ctx, topicreader.LastStable); err != nil {
				return err
			}
			if owner := claims.state.Owner; owner != f.me && owner != "" {
				return errReplaced
			}
		}
		return nil
	}
}
