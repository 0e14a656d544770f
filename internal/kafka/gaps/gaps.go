// SPDX-License-Identifier: Apache-2.0

// Package gaps detects that records were deleted before a consumer could read them. Such a loss is called a gap. The
// consumers of sink connectors and pipelines use this package.
//
// A hole in the offsets does not prove a gap, because compaction and transactions leave holes too. Records are lost
// only if a partition's log starts after the consumer's position.
package gaps

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/changeop"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// GoOn is the option that turns a gap into a warning. The error of every gap names it.
const GoOn = "gaps=warn"

// New is the position of a consumer that has not read the partition yet, and starts at the beginning of the log.
const New int64 = -1

// A Guard tracks the positions of one consumer. Only one goroutine may use it at a time.
type Guard struct {
	Warn   bool // log a gap and continue
	Log    *slog.Logger
	Client *kgo.Client
	// Value decodes a record's value with the connector's converter. A malformed record must not cause an error.
	Value func(*kgo.Record) ([]byte, error)

	next map[partition]int64
}

type partition struct {
	topic  string
	number int32
}

// Found returns the error for a gap. If Warn is set, it logs the gap instead and returns nil.
func (g *Guard) Found(cause, remedy string) error {
	if g.Warn {
		g.Log.Warn("continuing after a gap", "gap", cause)
		return nil
	}
	return fmt.Errorf("%s: %s, or set %s to continue without them", cause, remedy, GoOn)
}

// Resume records the offset at which a partition is read next, and checks it against the start of the log.
func (g *Guard) Resume(ctx context.Context, topic string, number int32, next, start int64) error {
	if g.next == nil {
		g.next = map[partition]int64{}
	}
	p := partition{topic, number}
	if g.next[p] = next; next == New || start <= next {
		return nil
	}
	g.next[p] = start
	return g.deleted(ctx, p, next, start)
}

// Forget suspends the checks of a partition until records are fetched from it again.
func (g *Guard) Forget(topic string, number int32) { delete(g.next, partition{topic, number}) }

// Check checks fetched records, including control records, for a gap. Call it before any of them is used.
func (g *Guard) Check(ctx context.Context, f kgo.FetchTopicPartition) (err error) {
	if len(f.Records) == 0 {
		return nil
	}
	p, start := partition{f.Topic, f.Partition}, min(f.LogStartOffset, f.Records[0].Offset)
	switch next, known := g.next[p]; {
	case !known || start <= max(next, 0):
	case next != New:
		err = g.deleted(ctx, p, next, start)
	default:
		i := slices.IndexFunc(f.Records, func(r *kgo.Record) bool { return r.Value != nil && !r.Attrs.IsControl() })
		if i < 0 {
			return nil // no record has a value, so check the next fetch instead
		}
		err = g.checkFirst(ctx, p, f.Records[i], start)
	}
	if g.next == nil {
		g.next = map[partition]int64{}
	}
	g.next[p] = f.Records[len(f.Records)-1].Offset + 1
	return err
}

func (g *Guard) deleted(ctx context.Context, p partition, from, start int64) error {
	if g.onlyCompacted(ctx, p.topic) {
		return nil
	}
	return g.Found(fmt.Sprintf("offsets %d to %d of %s-%d were deleted before they were read, by retention or by request", from, start-1, p.topic, p.number),
		"have the source send its records again")
}

// checkFirst checks the first record that a new consumer reads from a log whose beginning was deleted. That is normally
// no gap. But database change events describe a complete table only if they begin with a truncation, as a snapshot of
// the table does.
func (g *Guard) checkFirst(ctx context.Context, p partition, first *kgo.Record, start int64) error {
	value, err := g.Value(first)
	if err != nil || !continuesTable(value) || g.onlyCompacted(ctx, p.topic) {
		return err
	}
	return g.Found(fmt.Sprintf("the change events of %s-%d begin at offset %d, and the rows of the table's snapshot before it were deleted", p.topic, p.number, start),
		"have the source take a new snapshot and run once with "+GoOn)
}

// continuesTable reports whether a value is a change event other than a truncation.
func continuesTable(value []byte) bool {
	op := changeop.Of(jsondoc.Of(value).Fields(nil).Get)
	return op != "" && op != "t"
}

// onlyCompacted reports whether a topic is known to have cleanup.policy=compact, so that it deletes only superseded
// records.
func (g *Guard) onlyCompacted(ctx context.Context, topic string) bool {
	described, _ := kadm.NewClient(g.Client).DescribeTopicConfigs(ctx, topic) // if the request fails, assume a gap
	return len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
		return c.Key == "cleanup.policy" && c.MaybeValue() == "compact"
	})
}
