// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrRefused reports that a takeover would lose or misread data.
var ErrRefused = errors.New("the Kafka Streams application cannot be taken over, and its topics and offsets are unchanged")

// A Cluster is a [kafkaio.Cluster] whose consumer group can be inspected without a normal join, and locked with Hold.
type Cluster interface {
	kafkaio.Cluster
	Occupants(ctx context.Context) (kafkaio.Occupants, error)
	AllCommitted(ctx context.Context, stable bool) (map[kafkaio.Partition]kafkaio.Position, error)
	Hold(ctx context.Context, topics []string, session time.Duration, fn func(context.Context, *kafkaio.Holder) error) error
}

var _ Cluster = (*kafkaio.Kafka)(nil)

// Config configures a takeover from a Kafka Streams application ("Java" below). All fields except Without and Policies
// are required.
type Config struct {
	Cluster     Cluster
	Plan        *plan.Plan
	Without     []string // internal topics that may exist in only one of the two programs
	Policies    plan.Policies
	Replication int16
	Session     time.Duration
	Readers     int // partitions that are read at a time
	Log         *slog.Logger
	Meter       *Meter
}

const (
	pollEvery = 500 * time.Millisecond
	logEvery  = 30 * time.Second
)

// A takeOver is one call of Run.
type takeOver struct {
	Config
	offsets    map[kafkaio.Partition]kafkaio.Position // the group's offsets, as last read
	java       map[kafkaio.Partition]javaMetadata     // the metadata of the offsets that Java has committed
	scans      map[scanID]*scan                       // kept so that each inspection resumes where the previous one ended
	dryRunDone bool
	logged     string // the last logged reason for waiting
	loggedAt   time.Time
}

// Run performs the takeover, and returns when the instance may join its group. It returns immediately if the group has
// neither members nor offsets of Kafka Streams.
func Run(ctx context.Context, cfg Config) error {
	t := &takeOver{Config: cfg, scans: map[scanID]*scan{}}
	for {
		over, err := t.step(ctx)
		_, deleted := errors.AsType[*kafkaio.OutOfRangeError](err)
		switch begun := t.Meter.Progress().Phase != ""; {
		case deleted || errors.Is(err, kafkaio.ErrNotHeld) || errors.Is(err, schemabinding.ErrUnavailable):
			err = t.wait(ctx, "the take-over from Kafka Streams is tried again", "cause", err)
		case !begun && kafkaio.Hopeless(err):
			return nil
		case over && begun:
			t.Meter.phase.Store(done)
		case over && len(t.Without) > 0:
			t.Log.Info("there is no Kafka Streams application to take over: TakeOverWithout can be removed")
		}
		if over || err != nil {
			return err
		}
	}
}

// step inspects the group and takes the next action. It reports whether nothing is left to do.
func (t *takeOver) step(ctx context.Context) (over bool, _ error) {
	in, err := t.Cluster.Occupants(ctx)
	if err != nil {
		return false, err
	}
	// Do not wait for open transactions. One may be left from this instance's last run, and ends only after Run
	// returns.
	if err := t.readOffsets(ctx, false); err != nil {
		return false, err
	}
	switch {
	case len(in.Java) > 0 && len(t.java) > 0 && !t.dryRunDone:
		return false, t.dryRun(ctx)
	case len(in.Java) > 0:
		return false, t.wait(ctx, "waiting for Kafka Streams to leave the group: stop its instances; one that has stopped stays a member for its session.timeout.ms", "members", in.Java)
	case len(in.Holders) > 0:
		return false, t.wait(ctx, "waiting for another instance to take over from Kafka Streams, or for its session to end", "members", in.Holders)
	case len(t.java) == 0:
		return true, nil
	case len(in.Others) > 0:
		return false, t.wait(ctx, "waiting to take over from Kafka Streams until the group is empty: stop its members", "members", in.Others)
	}
	t.Meter.phase.Store(checking)
	return false, t.Cluster.Hold(ctx, t.javaInputs(), t.Session, t.take)
}

func (t *takeOver) readOffsets(ctx context.Context, stable bool) (err error) {
	t.offsets, err = t.Cluster.AllCommitted(ctx, stable)
	t.java = map[kafkaio.Partition]javaMetadata{}
	for p, at := range t.offsets {
		if m, ok := parseMetadata(at.Metadata); ok {
			t.java[p] = m
		}
	}
	return err
}

// javaInputs lists the topics for which the group has offsets.
func (t *takeOver) javaInputs() []string {
	names := map[string]bool{}
	for p := range t.offsets {
		names[p.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// wait sleeps until the next inspection, and periodically logs the reason.
func (t *takeOver) wait(ctx context.Context, why string, args ...any) error {
	if why != t.logged || time.Since(t.loggedAt) >= logEvery {
		t.logged, t.loggedAt = why, time.Now()
		t.Log.Warn(why, args...)
	}
	t.Meter.phase.Store(waiting)
	return backoff.Sleep(ctx, pollEvery)
}

// dryRun checks the stores while Java is still running, so that a rejection causes no downtime.
func (t *takeOver) dryRun(ctx context.Context) error {
	t.Meter.phase.Store(checking)
	t.Log.Info("Kafka Streams runs this application: checking whether its stores can be taken over")
	s, err := t.survey(ctx)
	if err != nil {
		return err
	}
	if err := s.checkStores(ctx); err != nil {
		return err
	}
	// If Java's metadata is gone, another instance has finished the takeover meanwhile. The checks may then have read
	// its rows, so their result is ignored.
	if err := t.readOffsets(ctx, false); err != nil || len(t.java) == 0 {
		return err
	}
	if err := s.verdict(); err != nil {
		return err
	}
	t.dryRunDone = true
	t.Log.Info("the stores of Kafka Streams can be taken over", "stores", s.taken())
	return nil
}

// take performs the takeover while h locks the group against Java and other instances.
func (t *takeOver) take(ctx context.Context, h *kafkaio.Holder) error {
	began := time.Now()
	t.Log.Info("taking over from Kafka Streams: checking its topics")
	s, err := t.survey(ctx)
	if err != nil {
		return err
	}
	if err := s.awaitTransactions(ctx); err != nil {
		return err
	}
	if err := t.readOffsets(ctx, true); err != nil || len(t.java) == 0 {
		return err
	}
	for _, check := range []func(context.Context) error{s.checkStores, s.checkUnread} {
		if err := check(ctx); err != nil {
			return fmt.Errorf("check the topics of Kafka Streams: %w", err)
		}
	}
	if err := s.verdict(); err != nil {
		return err
	}
	t.Meter.phase.Store(adopting)
	if err := s.adopt(ctx, h); err != nil {
		return fmt.Errorf("take over from Kafka Streams: %w", err)
	}
	t.Log.Info("taken over from Kafka Streams", "stores", s.taken(), "offsets", len(t.java), "records", t.Meter.records.Load(),
		"without", t.Without, "took", time.Since(began))
	return nil
}
