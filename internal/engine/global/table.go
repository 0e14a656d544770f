// SPDX-License-Identifier: Apache-2.0

package global

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A round reads the table's topic up to its current end. A round begins when a task has fetched records that must wait
// for the table (see Wake), and otherwise after pollInterval. Rounds are at least roundGap apart. Each costs one
// request per partition with new records, so a steady flow would otherwise keep a CPU busy.
const (
	pollInterval = 100 * time.Millisecond
	roundGap     = 20 * time.Millisecond
)

// schemaRetry is the time between two requests to a schema registry that is unavailable.
const schemaRetry = 500 * time.Millisecond

// An Env is what a Table needs from the instance that keeps it.
type Env struct {
	Stores       *taskstore.Env
	Policies     plan.Policies
	Interceptors []task.Interceptor
	Follow       *keytrace.Hub
	// Pause waits before a failed record is retried.
	Pause func(ms int64) error
	// Report is called for each failed record that a policy has skipped.
	Report func(*task.RecordError)
	// Output returns the output that writes dead letters to a destination.
	Output func(func() kafkaio.Producer, *kafkaio.Dest) plan.Output
	// Witness receives the offset and checksum of a record that was read from a topic without a topic id. With these,
	// the instance can later detect that the topic was deleted and recreated.
	Witness func(kafkaio.Partition, topicidentity.Record)
	// BeginRound is called before each round of Run. The function that it returns is called if the round succeeds.
	BeginRound func() (done func())
}

// A Table keeps the global stores of one topic up to date. Open, Run, Checkpoint and Close must not run concurrently.
// Any goroutine may call Wake and Progress, and Store and Stores once Open has returned.
type Table struct {
	env     Env
	cluster kafkaio.Cluster
	log     *slog.Logger
	sub     *plan.Sub
	wake    chan struct{} // capacity 1; Wake sends to it

	task      *task.Task
	db        statestore.DB
	stores    []statestore.Core
	positions *statestore.KeyValueCore // a statestore.Header for each partition

	mu    sync.Mutex // held to append to parts, and by Progress to read it
	parts []*partition

	dirty          bool // something has changed since the last checkpoint
	checkpointedAt time.Time

	producer kafkaio.Producer // for dead letters; nil before the first one
	unacked  bool             // a dead letter was sent and may not be acknowledged yet
}

// New returns the table of a global sub-topology, not yet opened.
func New(env Env, sub *plan.Sub) *Table {
	t := &Table{env: env, cluster: env.Stores.Cluster, log: env.Stores.Log, sub: sub, wake: make(chan struct{}, 1)}
	t.addPartitions()
	return t
}

// Open opens the stores and reads the topic up to its current end. The caller must call Close even after an error.
func (t *Table) Open(ctx context.Context) error {
	if err := t.open(ctx); err != nil {
		return err
	}
	if err := t.update(ctx); err != nil {
		return err
	}
	return t.Checkpoint()
}

// Store returns the store of that name, or nil if the table has none.
func (t *Table) Store(name string) statestore.Core { return t.task.Store(name) }

// Stores returns all stores of the table.
func (t *Table) Stores() []statestore.Core { return t.stores }

// Wake makes Run begin its next round early.
func (t *Table) Wake() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Progress is how far a partition of the topic has been read.
type Progress struct {
	kafkaio.Partition
	Position, End int64
}

// Progress returns the progress of all partitions, in order.
func (t *Table) Progress() []Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]Progress, len(t.parts))
	for i, p := range t.parts {
		all[i] = Progress{p.Partition, p.position.Load(), p.end.Load()}
	}
	return all
}

// topic returns the instance's current view of the table's topic.
func (t *Table) topic() kafkaio.Topic { return t.env.Stores.Topics().Topics[t.sub.Name] }

// A partition is the read state of one partition of the table's topic.
type partition struct {
	kafkaio.Partition
	position, end atomic.Int64
	reader        kafkaio.Reader       // reads from position on; kept, since a new one must find the leader
	epoch         int32                // leader epoch of the last record read
	checkedEpoch  int32                // the leader's epoch when its log was last checked for truncation
	last          topicidentity.Record // identifies the last record read, if the topic has no id
	truncated     bool                 // the log was truncated, so the stores may have rows that it has lost
}

// addPartitions adds the partitions that the topic has gained. They are read from offset 0.
func (t *Table) addPartitions() {
	for n := int32(len(t.parts)); n < t.topic().Partitions; n++ {
		t.mu.Lock()
		t.parts = append(t.parts, &partition{Partition: kafkaio.Partition{Topic: t.sub.Name, Num: n}, epoch: statestore.NoEpoch})
		t.mu.Unlock()
	}
}

// Run follows the topic until ctx ends, when it returns nil, or until an error.
func (t *Table) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := t.round(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		_ = backoff.Sleep(ctx, roundGap) // the loop's condition notices the end of ctx
		select {
		case <-t.wake:
		case <-time.After(pollInterval - roundGap):
		case <-ctx.Done():
		}
	}
	return nil
}

// round reads the topic to its end, and then does the periodic work.
func (t *Table) round(ctx context.Context) error {
	for _, st := range t.stores {
		st.Trim()
	}
	t.addPartitions()
	done := t.env.BeginRound()
	if err := t.update(ctx); err != nil {
		return err
	}
	done()
	if err := t.punctuate(); err != nil {
		return err
	}
	if time.Since(t.checkpointedAt) >= t.env.Stores.FlushInterval {
		return t.Checkpoint()
	}
	return nil
}

// apply writes records to the stores. Tasks see them once it returns.
func (t *Table) apply(recs []plan.Raw) error {
	if err := t.task.Process(t.sub.Name, recs); err != nil {
		return err
	}
	return t.commit()
}

// punctuate runs the wall-clock timers that are due. For example, a table whose rows expire uses one to find rows for
// which no expiry is scheduled.
func (t *Table) punctuate() error {
	ran, err := t.task.Punctuate(time.Now().UnixMilli())
	if err != nil || !ran {
		return err
	}
	t.dirty = true
	return t.commit()
}

func (t *Table) commit() error {
	sealed, err := t.task.Seal()
	if err != nil {
		return err
	}
	return t.task.Commit(sealed, func(s statestore.Core) statestore.Header { return t.header(s) })
}

// awaitDeadLetters waits until all dead letters are acknowledged. Until then, no checkpoint may move past their
// records.
func (t *Table) awaitDeadLetters(ctx context.Context) error {
	if !t.unacked {
		return nil
	}
	err := kafkaio.Acknowledged(ctx, t.producer)
	t.unacked = err != nil
	return err
}

func (t *Table) unflushed() (bytes int64) {
	for _, st := range t.stores {
		bytes += st.Unflushed()
	}
	return bytes
}

// Checkpoint makes the stores durable, and then the positions up to which they were read.
func (t *Table) Checkpoint() error {
	if t.task == nil { // Open has failed
		return nil
	}
	t.checkpointedAt = time.Now()
	if !t.dirty {
		return nil
	}
	for _, st := range t.stores {
		if err := st.Flush(); err != nil {
			return fmt.Errorf("flush store %q: %w", st.Name(), err)
		}
	}
	for _, p := range t.parts {
		h := t.partitionHeader(p)
		h.Position, h.LeaderEpoch, h.AppliedAt = p.position.Load(), p.epoch, t.checkpointedAt.UnixMilli()
		h.LastOffset, h.LastSum = p.last.Offset, p.last.Sum
		if p.truncated {
			h.Position = -1 // outside any log, so that the next start rebuilds the stores
		}
		if err := statestore.Typed[*statestore.KeyValueStore[int32, []byte]](t.positions).Put(p.Num, h.Append(nil), 0); err != nil {
			return err
		}
	}
	l, err := t.positions.Seal()
	if err == nil {
		err = t.positions.Commit(l, statestore.Header{})
	}
	if err == nil {
		err = t.positions.Flush()
	}
	t.dirty = err != nil
	return err
}

// deadLetterOutputs are the outputs of a table's task, which writes only dead letters.
type deadLetterOutputs struct{ table *Table }

// Output implements [task.Outputs]. The table opens a producer of its own on first use.
func (o deadLetterOutputs) Output(topic string) plan.Output {
	t := o.table
	if t.producer == nil {
		t.producer = t.cluster.Producer()
	}
	send := t.env.Output(func() kafkaio.Producer { return t.producer }, kafkaio.NewDest(topic, kafkaio.AnyPartition))
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		t.unacked = true
		return send(key, value, timestamp, headers)
	}
}
