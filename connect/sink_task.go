// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connect/internal/group"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/gaps"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// idleTime is the timeout of a poll. During [Worker.Drain], a sink flushes early if it receives no records for this
// long.
const idleTime = 200 * time.Millisecond

// gatherTime is the minimum time between writes of a sink that has caught up, unless a tenth of the flush interval is
// shorter. Without this pause, a steady flow would cost a fetch and a write for every few records.
const gatherTime = 10 * time.Millisecond

// firstWrite is the maximum number of records in a task's first write, before the target's speed is known.
const firstWrite = 250

// A sinkTask is one attempt of a sink task, which lasts until the task stops or fails. It consumes the topics as a
// static member of the sink's consumer group, and passes the records to a [Writer].
type sinkTask struct {
	r          *runner
	c          *Connector
	ctx        context.Context // stays alive after a stop request, for the last flush
	poll       context.Context // ends on a stop request or a failure
	fail       context.CancelCauseFunc
	client     *decompress.Consumer
	writeLimit int // maximum number of records in the next write

	// mu serializes the task's loop and the client's callbacks. It is held during calls to the writer.
	mu      sync.Mutex
	broken  bool // nothing more may be written or committed
	placed  bool // the task has received its assignment, which may be empty
	writer  Writer
	step    Step
	dead    deadLetters
	seen    witnesses
	guard   *gaps.Guard
	held    map[Partition]int64   // above 0 if the target has accepted a record of the partition
	stamps  map[Partition]string  // set only for a Stamper
	fetched []*kgo.Record         // the records of the write in progress
	byPlace map[place]*kgo.Record // index of fetched, built at the first rejection
	batch   []Record
	next    map[Partition]kgo.EpochOffset // offsets to commit at the next flush
	written int64
	due     time.Time // time of the next flush, if next is not empty
	lag     map[Partition]int64
}

// A place is a record's partition and offset.
type place struct {
	Partition
	offset int64
}

// runSink runs until the task is stopped or fails.
func (r *runner) runSink(ctx context.Context, c *Connector) (err error) {
	s := &sinkTask{r: r, c: c, ctx: ctx, writeLimit: min(c.sink.MaxRecords, firstWrite), next: map[Partition]kgo.EpochOffset{}, lag: map[Partition]int64{}}
	s.poll, s.fail = context.WithCancelCause(r.ctx)
	defer s.fail(nil)
	s.seen = witnesses{r.w, c.Name, map[Partition]*witnessed{}}
	s.held, s.stamps = map[Partition]int64{}, map[Partition]string{}
	s.dead = deadLetters{r: r, c: c, producer: r.w.cluster.Producer()}
	defer s.dead.producer.Close()
	defer context.AfterFunc(ctx, s.dead.producer.Close)()
	if s.step, err = c.Steps(ctx); err != nil {
		return err
	}
	task := r.newTask(s.reject)
	task.RejectAsync = s.rejectAsync
	if s.guard, err = c.gaps(ctx, task, r.w.client); err != nil {
		return err
	}
	if s.writer, err = c.Sink.Open(r.ctx, task); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.writer.Close()) }()
	clientCtx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	if s.client, err = decompress.Open(r.w.newClient, append(s.options(), kgo.WithContext(clientCtx))...); err != nil {
		return err
	}
	for s.poll.Err() == nil {
		if began := time.Now(); s.pollOnce() {
			// Sleep fails only if the task is stopping, which ends the loop.
			_ = backoff.Sleep(s.poll, min(gatherTime, c.sink.FlushEvery/10)-time.Since(began))
		}
	}
	stopped := r.ctx.Err() != nil && !r.dropped()
	err = s.end(stopped)
	member, _ := s.client.GroupMetadata()
	hangUp() // cancel the client's requests first, or Close would wait for an unreachable broker
	s.client.CloseAllowingRebalance()
	if stopped { // a failed task stays in the group, and so keeps its partitions for its next attempt
		group.Leave(ctx, r.w.client, connectstatus.SinkGroup(c.Name), member, s.instance())
	}
	return err
}

// instance returns the task's static member id. A run with the same id immediately takes over the previous run's
// partitions.
func (s *sinkTask) instance() string {
	return fmt.Sprintf("task-%d-%08x", s.r.task.Index, uint32(xxhash.Sum64String(s.r.w.cfg.Group)))
}

func (s *sinkTask) options() []kgo.Opt {
	return append(s.c.sink.consumer(s.r.w.ownTopics()),
		kgo.ClientID(fmt.Sprintf("connector-consumer-%s-%d", s.c.Name, s.r.task.Index)),
		kgo.ConsumerGroup(connectstatus.SinkGroup(s.c.Name)), kgo.InstanceID(s.instance()),
		kgo.SessionTimeout(3*s.r.w.cfg.Session), kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(5*time.Minute),
		kgo.MetadataMaxAge(3*time.Second), kgo.FetchMaxWait(500*time.Millisecond), kgo.FetchMaxBytes(16<<20),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.KeepControlRecords(), // so that the committed offset passes the last marker, and the lag is 0
		kgo.OnOffsetsFetched(s.readMarks),
		kgo.OnPartitionsAssigned(s.assigned), kgo.AdjustFetchOffsetsFn(s.resume), kgo.OnPartitionsRevoked(s.revoked), kgo.OnPartitionsLost(s.lost),
	)
}

// do calls fn with exclusive access to the writer. An error or panic in fn ends the attempt.
func (s *sinkTask) do(fn func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken {
		return context.Cause(s.poll)
	}
	err := guarded(fn)
	if err != nil {
		s.broken = true
		s.fail(err)
	}
	return err
}

// pollOnce waits for records, writes them, and flushes if a flush is due. It reports whether the sink has caught up.
func (s *sinkTask) pollOnce() (caughtUp bool) {
	ctx, cancel := context.WithTimeout(s.poll, idleTime)
	defer cancel()
	fetches := s.client.PollRecords(ctx, s.writeLimit)
	defer s.client.AllowRebalance()
	_ = s.do(func() error { // on an error, do cancels s.poll with it as the cause
		most := s.writeLimit
		if err := s.take(fetches); err != nil {
			return err
		}
		caughtUp = len(s.fetched) < most && s.r.lag.Load() == 0
		if drained := len(s.fetched) == 0 && s.r.w.draining.Load() > 0; drained || !time.Now().Before(s.due) {
			if err := s.flush(); err != nil {
				return err
			}
		}
		if s.placed && len(s.next) == 0 && !s.r.current().Resumed {
			s.r.updateStatus(func(t *connectstatus.Task) { t.Resumed = true })
		}
		return nil
	})
	return caughtUp
}

func (s *sinkTask) take(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		_, truncated := errors.AsType[*kgo.ErrDataLoss](e.Err)
		switch {
		case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, context.Canceled):
		case truncated, kafkaio.UnknownTopic(e.Err) && s.c.sink.Regex != "":
			s.r.log.Warn("the sink continues", "topic", e.Topic, "partition", e.Partition, "err", e.Err)
		case e.Topic == "":
			return fmt.Errorf("read the topics: %w", clientconfig.Needs("READ", e.Err))
		case errors.Is(e.Err, kgo.ErrMaxDecompress):
			return fmt.Errorf("read %s:%d: %w", e.Topic, e.Partition, e.Err)
		default:
			return fmt.Errorf("read %s: %w", e.Topic, clientconfig.Needs("READ", e.Err))
		}
	}
	if err := s.seen.renew(s.ctx, fetches); err != nil {
		return err
	}
	s.fetched, s.byPlace = s.fetched[:0], nil
	var gap error
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 && gap == nil {
			gap = s.guard.Check(s.ctx, p)
			at, last := Partition{p.Topic, p.Partition}, p.Records[len(p.Records)-1]
			s.reach(at, kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: last.Offset + 1})
			s.setLag(at, max(p.LastStableOffset-last.Offset-1, 0))
			s.fetched = append(s.fetched, p.Records...)
		}
	})
	if gap != nil {
		return gap
	}
	return s.write()
}

func (s *sinkTask) reach(p Partition, next kgo.EpochOffset) {
	if len(s.next) == 0 {
		s.due = time.Now().Add(s.c.sink.FlushEvery)
	}
	s.next[p] = next
}

func (s *sinkTask) setLag(p Partition, lag int64) {
	s.r.lag.Add(lag - s.lag[p])
	s.lag[p] = lag
}

func (s *sinkTask) write() error {
	rejected := false
	_, watches := s.writer.(RejectionWatcher)
	s.batch = s.batch[:0]
	for _, fetched := range s.fetched {
		if fetched.Attrs.IsControl() {
			continue
		}
		s.batch = append(s.batch, recordOf(fetched))
		r := &s.batch[len(s.batch)-1]
		keep, err := s.step(r)
		switch {
		case err != nil:
			if err := s.dead.reject(s.ctx, recordOf(fetched), atTransform, err); err != nil {
				return err
			}
			if rejected = true; watches {
				*r = Record{Topic: fetched.Topic, Partition: fetched.Partition, Offset: fetched.Offset, Rejected: true}
				s.written--
				continue
			}
		case !keep:
			s.r.filtered.Add(1)
		default:
			if r.Partition, r.Offset = fetched.Partition, fetched.Offset; r.Topic != fetched.Topic {
				r.OriginalTopic = fetched.Topic
			}
			// Do not count tombstones: a target may skip one without storing its offset.
			if r.Value != nil {
				s.held[Partition{fetched.Topic, fetched.Partition}]++
			}
			continue
		}
		s.batch = s.batch[:len(s.batch)-1]
	}
	// Wait for the dead letters first, because Write may commit offsets in the target past the rejected records.
	if rejected {
		if err := s.awaitDeadLetters(); err != nil {
			return err
		}
	}
	if len(s.batch) == 0 {
		return nil
	}
	s.written += int64(len(s.batch))
	defer s.adapt(time.Now())
	return s.writer.Write(s.ctx, s.batch)
}

// adapt adjusts writeLimit so that a write takes at most about a second. Writes must be short because a flush, a
// rebalance and a stop all wait for the current write.
func (s *sinkTask) adapt(began time.Time) {
	if took := time.Since(began); took > time.Second {
		s.writeLimit = max(s.writeLimit/2, 1)
	} else if took < time.Second/4 && len(s.fetched) == s.writeLimit {
		s.writeLimit = min(2*s.writeLimit, s.c.sink.MaxRecords)
	}
}

func recordOf(r *kgo.Record) Record {
	var headers Headers
	for _, h := range r.Headers {
		headers = append(headers, Header(h))
	}
	return Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value, Headers: headers, Timestamp: r.Timestamp.UnixMilli()}
}

// reject implements [Task].Reject.
func (s *sinkTask) reject(r Record, cause error) error {
	if err := s.sendDeadLetter(r, cause); err != nil {
		return err
	}
	return s.awaitDeadLetters()
}

// rejectAsync implements [Task].RejectAsync.
func (s *sinkTask) rejectAsync(r Record, cause error) (await func() error, err error) {
	if err := s.r.ctx.Err(); err != nil {
		return nil, err
	}
	return s.awaitDeadLetters, s.sendDeadLetter(r, cause)
}

// sendDeadLetter sends a dead letter for r. If r belongs to the current fetch, the dead letter holds the record as it
// was fetched, before any transform. Otherwise it holds r itself.
func (s *sinkTask) sendDeadLetter(r Record, cause error) error {
	if s.byPlace == nil {
		s.byPlace = make(map[place]*kgo.Record, len(s.fetched))
		for _, f := range s.fetched {
			s.byPlace[place{Partition{f.Topic, f.Partition}, f.Offset}] = f
		}
	}
	if f := s.byPlace[place{r.Origin(), r.Offset}]; f != nil {
		r = recordOf(f)
	}
	if err := s.dead.reject(s.ctx, r, atSink, cause); err != nil {
		return err
	}
	s.written--
	s.held[r.Origin()]--
	return nil
}

func (s *sinkTask) awaitDeadLetters() error { return kafkaio.Acknowledged(s.ctx, s.dead.producer) }

// flush makes the written records durable, and commits their offsets.
func (s *sinkTask) flush() error {
	if len(s.next) == 0 {
		return nil
	}
	if err := s.writer.Flush(s.ctx); err != nil {
		return err
	}
	offsets, topics, reached := map[string]map[int32]kgo.EpochOffset{}, map[string]bool{}, map[Partition]int64{}
	for p, next := range s.next {
		if !topics[p.Topic] {
			offsets[p.Topic], topics[p.Topic] = map[int32]kgo.EpochOffset{}, true
		}
		offsets[p.Topic][p.Number], reached[p] = next, next.Offset
	}
	if err := s.stamp(reached); err != nil {
		return err
	}
	switch err := s.commit(offsets); {
	case errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration):
		s.due = time.Now().Add(idleTime) // retry; if the task has lost its partitions, the client calls s.lost
		return nil
	case err != nil:
		return fmt.Errorf("commit offsets: %w", clientconfig.Needs("READ", err))
	}
	s.r.committed(s.written, topics)
	s.written = 0
	clear(s.next)
	return nil
}

func (s *sinkTask) commit(offsets map[string]map[int32]kgo.EpochOffset) (failed error) {
	s.client.CommitOffsetsSync(kgo.PreCommitFnContext(s.ctx, s.writeMarks), offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if failed = err; err != nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); !kafkaio.UnknownTopic(err) { // a deleted topic has no offsets
					failed = cmp.Or(failed, err)
				}
			}
		}
	})
	return failed
}

// assigned sets s.placed if the assignment is empty. For any other assignment, [sinkTask.resume] sets it.
func (s *sinkTask) assigned(_ context.Context, _ *kgo.Client, gained map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.placed = s.placed || len(gained) == 0
}

func (s *sinkTask) revoked(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
	if len(gone) == 0 {
		return
	}
	_ = s.do(func() error { // on an error, do cancels s.poll with it as the cause
		err := s.flush()
		for name, numbers := range gone {
			for _, n := range numbers {
				delete(s.next, Partition{name, n})
				s.setLag(Partition{name, n}, 0)
			}
		}
		return err
	})
}

func (s *sinkTask) lost(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
	if len(gone) > 0 {
		_ = s.do(func() error { return errors.New("the task has lost its partitions: its consumer group has dropped it") })
	}
}

// end flushes one last time if the task was stopped. It then prevents the client's callbacks from using the writer.
func (s *sinkTask) end(stopped bool) error {
	err := context.Cause(s.poll)
	if stopped {
		err = s.do(s.flush)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = true
	s.r.lag.Store(0)
	return err
}
