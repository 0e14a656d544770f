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

// ErrRefused says that a take-over would lose or misread something.
var ErrRefused = errors.New("the Kafka Streams application cannot be taken over, and its topics and offsets are unchanged")

// A Cluster is one whose group can be seen and held from outside.
type Cluster interface {
	kafkaio.Cluster
	Occupants(ctx context.Context) (kafkaio.Occupants, error)
	AllCommitted(ctx context.Context, stable bool) (map[kafkaio.Partition]kafkaio.Position, error)
	Hold(ctx context.Context, topics []string, session time.Duration, fn func(context.Context, *kafkaio.Holder) error) error
}

var _ Cluster = (*kafkaio.Kafka)(nil)

// Config is what a take-over needs. Only Without and Policies may be zero.
type Config struct {
	Cluster     Cluster
	Plan        *plan.Plan
	Without     []string // internal topics that only one of the two programs may have
	Policies    plan.Policies
	Replication int16
	Session     time.Duration
	Readers     int // partitions that are read at a time
	Log         *slog.Logger
	Meter       *Meter
}

const (
	lookEvery = 500 * time.Millisecond
	tellEvery = 30 * time.Second
)

// A takeOver is one call of Run.
type takeOver struct {
	Config
	offsets   map[kafkaio.Partition]kafkaio.Position // of the group, as of the last look
	java      map[kafkaio.Partition]javaMetadata     // of those that Java has committed
	scans     map[scanID]*scan                       // each inspection goes on where the last one ended
	rehearsed bool
	told      string // why it waits
	toldAt    time.Time
}

// Run returns when the instance may join its group: at once, unless the group has members or offsets of Kafka Streams.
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

// step looks at the group and does what is due. It reports whether nothing is left to do.
func (t *takeOver) step(ctx context.Context) (over bool, _ error) {
	in, err := t.Cluster.Occupants(ctx)
	if err != nil {
		return false, err
	}
	if err := t.readOffsets(ctx, false); err != nil { // an open transaction may be ours, which a later part of the start ends
		return false, err
	}
	switch {
	case len(in.Java) > 0 && len(t.java) > 0 && !t.rehearsed:
		return false, t.rehearse(ctx)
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

// javaInputs lists the topics that the group has offsets of.
func (t *takeOver) javaInputs() []string {
	names := map[string]bool{}
	for p := range t.offsets {
		names[p.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// wait pauses until the next look, and logs why now and then.
func (t *takeOver) wait(ctx context.Context, why string, args ...any) error {
	if why != t.told || time.Since(t.toldAt) >= tellEvery {
		t.told, t.toldAt = why, time.Now()
		t.Log.Warn(why, args...)
	}
	t.Meter.phase.Store(waiting)
	return backoff.Sleep(ctx, lookEvery)
}

// rehearse checks the stores while Java runs, so that a refusal costs no downtime.
func (t *takeOver) rehearse(ctx context.Context) error {
	t.Meter.phase.Store(checking)
	t.Log.Info("Kafka Streams runs this application: checking whether its stores can be taken over")
	s, err := t.survey(ctx)
	if err != nil {
		return err
	}
	if err := s.checkStores(ctx); err != nil {
		return err
	}
	if err := t.readOffsets(ctx, false); err != nil || len(t.java) == 0 { // another instance was faster, and has written rows
		return err
	}
	if err := s.verdict(); err != nil {
		return err
	}
	t.rehearsed = true
	t.Log.Info("the stores of Kafka Streams can be taken over", "stores", s.taken())
	return nil
}

// take is the take-over itself.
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
