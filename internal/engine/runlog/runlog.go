// SPDX-License-Identifier: Apache-2.0

// Package runlog stores the [ending.Run] of an application in a topic, through which its instances agree on it.
//
// Each record names the offset at which its writer expects it, and counts only if it has that offset. So of several
// instances that change the same state at once, exactly one succeeds. docs/reference/runs.md has the format.
package runlog

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
)

const version = 1

// An entry is the value of a record.
type entry struct {
	Version int         `json:"version"`
	Offset  int64       `json:"offset"`
	Run     *ending.Run `json:"run"`
}

// A Log is the topic of an application's runs. Only one goroutine may use it at a time.
type Log struct {
	cluster kafkaio.Cluster
	part    kafkaio.Partition
	id      [16]byte
	end     int64       // the records before it are read
	run     *ending.Run // the latest of them
}

// Open creates the topic unless it exists.
func Open(ctx context.Context, c kafkaio.Cluster, app string, replication int16) (*Log, error) {
	name := ending.Topic(app)
	if err := layout.CreateInternal(ctx, c, plan.Internal{Name: name}, replication); err != nil {
		return nil, err
	}
	found, err := c.Topics(ctx, name)
	if err != nil {
		return nil, err
	}
	return &Log{cluster: c, part: kafkaio.Partition{Topic: name}, id: found[name].ID}, nil
}

// Partition returns the only partition of the topic.
func (l *Log) Partition() kafkaio.Partition { return l.part }

// Latest returns the current run, or nil if there has been none.
func (l *Log) Latest(ctx context.Context) (*ending.Run, error) {
	ends, err := l.cluster.HighWatermarks(ctx, []kafkaio.Partition{l.part})
	if err != nil {
		return nil, err
	}
	return l.At(ctx, ends[l.part])
}

// At is like Latest for a caller that knows the end offset of the topic.
func (l *Log) At(ctx context.Context, end int64) (*ending.Run, error) {
	for to, back := end, int64(4); to > l.end; to, back = to-back, back*8 { // skips the records of earlier runs
		found, err := l.lastIn(ctx, max(l.end, to-back), to)
		if err != nil {
			return nil, err
		}
		if found != nil {
			l.run = found
			break
		}
	}
	l.end = max(l.end, end)
	return l.run, nil
}

// lastIn returns the run of the last record in a range that counts, or nil.
func (l *Log) lastIn(ctx context.Context, from, to int64) (run *ending.Run, _ error) {
	err := kafkaio.Each(ctx, l.cluster.Read(l.part, l.id, from, to), func(r *plan.Raw) error {
		var e entry
		if err := json.Unmarshal(r.Value, &e); err != nil {
			return fmt.Errorf("record %d of topic %q is %w: %w", r.Offset, l.part.Topic, layout.ErrDamaged, err)
		}
		if e.Version != version {
			return fmt.Errorf("record %d of topic %q has version %d, which a later release has written", r.Offset, l.part.Topic, e.Version)
		}
		if e.Offset == r.Offset {
			run = e.Run
		}
		return nil
	})
	return run, err
}

// Propose makes next the current run, unless another instance has written a record since this one last read the topic.
// It returns the current run in either case.
func (l *Log) Propose(ctx context.Context, next *ending.Run) (*ending.Run, error) {
	value, err := json.Marshal(entry{version, l.end, next}, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	err = kafkaio.Send(ctx, l.cluster, func(producer kafkaio.Producer) error {
		return producer.Append(kafkaio.NewDest(l.part.Topic, 0), []byte("run"), value, time.Now().UnixMilli(), nil)
	})
	if err != nil {
		return nil, fmt.Errorf("write to topic %q: %w", l.part.Topic, err)
	}
	return l.Latest(ctx)
}
