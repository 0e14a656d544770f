// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A dead letter is a failed record that was written to a dead-letter topic. It is replayed (processed again) at most
// once, however often that is requested. To ensure this, the transaction with the replay's results also writes a marker
// to the application's replay topic. The marker's key is the dead letter's topic, partition and offset.

var (
	// ErrReplayed reports that a dead letter was already replayed.
	ErrReplayed = errors.New("the dead letter was replayed already")
	// ErrNoReplay reports that a dead letter cannot be replayed. The wrapping error has the reason.
	ErrNoReplay = task.ErrNoReplay
	// errReplayFails marks a failure that restarts the worker's tasks, and does not end the application.
	errReplayFails = errors.New("the dead letter has failed again")
)

// replays is the set of replayed dead letters, as far as the replay topic has been read.
type replays struct {
	*env
	reading chan struct{} // a semaphore of 1, held while reading the topic; guards topic and next
	topic   kafkaio.Topic // has no partitions until the topic is known to exist
	next    int64

	mu   sync.Mutex
	done map[string]bool
}

func (r *replays) has(letter string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done[letter]
}

// Replay processes a dead letter again, starting at the operator that failed, and returns once the result is committed.
// It can fail with [ErrReplayed], with [ErrNoReplay], or with an [*ElsewhereError] if another instance has the task.
func (a *App) Replay(ctx context.Context, at kafkaio.Partition, offset int64) error {
	if a.cfg.Guarantee != ExactlyOnce {
		return fmt.Errorf("%w: replay requires the guarantee exactly-once, or a repeated request could process the record twice", ErrNoReplay)
	}
	if !slices.Contains(a.DeadLetters(), at.Topic) {
		return fmt.Errorf("%w: no operator of the application sends dead letters to topic %q", ErrNoReplay, at.Topic)
	}
	letter, err := a.replays.readLetter(ctx, at, offset)
	if err != nil {
		return err
	}
	part, err := a.Part(a.replays.taskOf(letter))
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s-%d-%d", at.Topic, at.Num, offset)
	if err := a.replays.catchUp(ctx); err != nil {
		return err
	}
	t, result := part.task, make(chan error, 1)
	t.betweenRecords(func(w *worker) { result <- w.replay(t, letter, name) })
	select {
	case err = <-result:
	case <-a.done: // a stopping worker may never run the function
		err = &ElsewhereError{Task: t.id}
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	return a.replays.await(ctx, t, name)
}

// betweenRecords runs fn on the task's worker. It defers fn while the task is preparing a commit, or is still emitting
// the results of an earlier record.
func (t *assignedTask) betweenRecords(fn func(*worker)) {
	t.do(func(w *worker) {
		if t.started && !t.leaving && !t.discarded && (t.task.Sealing() || t.task.Unfinished()) {
			t.waiting = append(t.waiting, fn)
			return
		}
		fn(w)
	})
}

// retryWaiting resubmits the functions that betweenRecords has deferred.
func (t *assignedTask) retryWaiting() {
	for _, fn := range t.waiting {
		t.betweenRecords(fn)
	}
	t.waiting = nil
}

// readLetter reads the dead letter at an offset.
func (r *replays) readLetter(ctx context.Context, at kafkaio.Partition, offset int64) (task.Letter, error) {
	found, err := r.cluster.Topics(ctx, at.Topic)
	if err != nil {
		return task.Letter{}, err
	}
	ranges := map[kafkaio.Partition]kafkaio.Range{}
	if at.Num >= 0 && at.Num < found[at.Topic].Partitions {
		if ranges, err = r.cluster.Ranges(ctx, []kafkaio.Partition{at}); err != nil {
			return task.Letter{}, err
		}
	}
	var recs []plan.Raw
	if have := ranges[at]; have.Start <= offset && offset < have.End {
		in := r.cluster.Read(at, found[at.Topic].ID, offset, offset+1)
		for len(recs) == 0 && err == nil {
			recs, _, err = in.Next(ctx)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return task.Letter{}, err
		}
	}
	if len(recs) == 0 {
		return task.Letter{}, fmt.Errorf("%w: %s has no record at offset %d", ErrNoReplay, at, offset)
	}
	l, err := task.ReadLetter(recs[0])
	if err != nil {
		return l, fmt.Errorf("%w: %w", ErrNoReplay, err)
	}
	return l, nil
}

// taskOf returns the task that a dead letter came from. The letter of a result that the broker rejected names only the
// operator that wrote it. taskOf then returns task 0 of that operator's sub-topology.
func (r *replays) taskOf(l task.Letter) assign.TaskID {
	if sub := r.topics.Load().Subs[l.From.Topic]; sub != nil && l.Record.Offset >= 0 {
		return assign.TaskID{Sub: sub.Name, Partition: l.From.Num}
	}
	for _, same := range []func(*plan.Node) bool{
		func(n *plan.Node) bool { return task.Describe(n) == l.Step },
		func(n *plan.Node) bool { return task.Describes(l.Step, n) },
	} {
		for _, sub := range r.plan.Subs {
			if slices.ContainsFunc(sub.Nodes, same) {
				return assign.TaskID{Sub: sub.Name}
			}
		}
	}
	return assign.TaskID{Sub: l.From.Topic, Partition: l.From.Num}
}

// replay processes a dead letter in a task, as part of the worker's transaction.
func (w *worker) replay(t *assignedTask, l task.Letter, name string) error {
	switch {
	case !t.started || t.leaving || t.discarded:
		return &ElsewhereError{Task: t.id}
	case t.replayed[name] || w.app.replays.has(name):
		return ErrReplayed
	}
	if err := t.task.Replay(l); errors.Is(err, ErrNoReplay) {
		return err
	} else if err != nil {
		err = fmt.Errorf("%w: %w", errReplayFails, err)
		w.fail(err)
		return err
	}
	if t.replayed == nil {
		t.replayed = map[string]bool{}
	}
	t.replayed[name] = true
	if err := w.out.producer.Append(kafkaio.NewDest(w.app.plan.Replays(), 0), []byte(name), []byte(l.Step), time.Now().UnixMilli(), nil); err != nil {
		w.fail(err)
		return err
	}
	w.afterRun(t)
	w.app.log.Info("a dead letter is replayed", "task", t.id, "letter", name, "step", l.Step)
	return nil
}

// replayPoll is the time between two checks for a replay's commit.
const replayPoll = 20 * time.Millisecond

// await waits until a replay is committed.
func (r *replays) await(ctx context.Context, t *assignedTask, name string) error {
	for {
		if err := r.catchUp(ctx); err != nil {
			return err
		}
		if r.has(name) {
			return nil
		}
		if t.abortCtx.Err() != nil {
			return errors.New("the task ended while it replayed the dead letter: try again, the letter is replayed only once")
		}
		if err := backoff.Sleep(ctx, replayPoll); err != nil {
			return err
		}
	}
}

// catchUp reads the replay topic up to the last marker that any instance committed before the call.
func (r *replays) catchUp(ctx context.Context) error {
	p := kafkaio.Partition{Topic: r.plan.Replays()}
	select {
	case r.reading <- struct{}{}:
		defer func() { <-r.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if r.topic.Partitions == 0 {
		configs := map[string]string{"cleanup.policy": "compact"}
		if err := r.cluster.CreateTopics(ctx, []kafkaio.NewTopic{{Name: p.Topic, Partitions: 1, Replication: r.cfg.Replication, Configs: configs}}); err != nil {
			return err
		}
		found, err := r.cluster.Topics(ctx, p.Topic)
		if err != nil {
			return err
		}
		r.topic = found[p.Topic]
	}
	ends, err := r.cluster.Settled(ctx, []kafkaio.Partition{p}, nil)
	if err != nil {
		return err
	}
	for in := r.cluster.Read(p, r.topic.ID, r.next, ends[p].Offset); ; {
		recs, next, err := in.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		r.mu.Lock()
		for i := range recs {
			r.done[string(recs[i].Key)] = true
		}
		r.mu.Unlock()
		r.next = next.Offset
	}
}
