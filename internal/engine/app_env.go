// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// An env holds what all components of an App share. A component that needs nothing else has no reference to the App.
type env struct {
	plan *plan.Plan
	cfg  Config
	log  *slog.Logger
	// hard is cancelled when everything must stop at once, without a commit.
	hard    context.Context
	cluster kafkaio.Cluster
	dir     *taskstore.Dir
	stores  taskstore.Env
	// topics is nil until the topics are set up. After that the watcher replaces it, under App.mu.
	topics      atomic.Pointer[topics.Set]
	fingerprint int64 // a hash of the fields of the stored types: see topicSetup.checkLostLayout
	began       time.Time
	throttle    throttle
	stats       stats
}

// stats holds the counters that [App.Progress] reports.
type stats struct {
	commits         atomic.Int64 // successful ones
	commitTime      atomic.Int64 // their total duration, in ns
	demandedCommits atomic.Int64 // commits triggered by queries
	restarts        atomic.Int64 // of tasks, after failures
	dropped         atomic.Int64 // tasks that ended without a commit
	moves           atomic.Int64 // of tasks between workers
	silences        atomic.Int64 // see kafkaio.MemberConfig.Silent
	fetchRests      atomic.Int64 // see kafkaio.MemberConfig.Rested
	watchedHosts    atomic.Int64 // other instances that failover currently monitors
	failovers       atomic.Int64 // monitored instances that have died
	watches         atomic.Int64 // open watches of queries
	watchesBehind   atomic.Int64 // open watches that read a changelog themselves
	snapshotTasks   atomic.Int64 // tasks copied by snapshots
	snapshotBytes   atomic.Int64
}

// uptime returns the ms since Start. Package order gets its arrival times from this clock.
func (e *env) uptime() int64 { return time.Since(e.began).Milliseconds() }

// countTasks returns the number of tasks, across all instances, of the sub-topologies that the function match accepts.
func (e *env) countTasks(match func(*plan.Sub) bool) int {
	tasks := 0
	for _, s := range e.plan.Subs {
		n, known := int32(0), e.topics.Load()
		for _, topic := range s.Topics(known.Matches) {
			n = max(n, known.Topics[topic].Partitions)
		}
		if match(s) {
			tasks += int(n)
		}
	}
	return tasks
}

// maxRecord returns the size of the largest record that a topic accepts, in bytes.
func (e *env) maxRecord(topic string) int {
	if n, ok := e.topics.Load().Limits.Bytes[topic]; ok {
		return n
	}
	if n := e.cfg.Link.MaxRecordBytes; n > 0 {
		return int(n)
	}
	return kafkaio.DefaultMaxRecordBytes
}

// output returns a function that appends records for d to the current producer. It rejects records that are too large
// for the topic.
func (e *env) output(producer func() kafkaio.Producer, d *kafkaio.Dest) plan.Output {
	limit := e.maxRecord(d.Topic)
	return d.InBursts(limit, func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if n := len(key) + len(value); n > limit/2 || len(headers) > 0 { // otherwise it certainly fits
			if n := kafkaio.RecordBytes(key, value, headers); n > limit {
				return fmt.Errorf("%w: up to %d bytes, and topic %q accepts %d", plan.ErrTooLarge, n, d.Topic, limit)
			}
		}
		return producer().Append(d, key, value, timestamp, headers)
	})
}
