// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	core "github.com/millrace/millrace/internal/engine/kafkaio/member"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/plan"
)

// member is a [Member] that uses the classic group protocol with Millrace's own assignor.
type member struct {
	kafka      *Kafka
	cfg        MemberConfig
	client     *kgo.Client
	cancel     context.CancelFunc
	once       sync.Once
	group      *balancer
	consumer   consumer
	session    *session
	commitLock chan struct{} // capacity 1: a commit lock whose wait, unlike franz-go's, can be cancelled
	wg         sync.WaitGroup

	joined    chan struct{} // closed with the first generation
	joinedOne sync.Once

	mu     sync.Mutex
	topics []string
}

// A consumer fetches a member's records. It is a fetcher, or a recordConsumer if franz-go must do the fetching.
type consumer interface {
	poll(ctx context.Context) ([]Batch, error)
	delivered()
	pause(parts []Partition)
	resume(parts []Partition)
	seek(to map[Partition]int64)

	// options returns the options that the consumer needs on the group's client. The method use receives that client,
	// before any of the methods above is called.
	options() []kgo.Opt
	use(client *kgo.Client)
	// The methods assigned and gone add and remove partitions; added ones start paused. Both call the handler at a time
	// when no polled batch is waiting for its delivery.
	assigned(client *kgo.Client, parts []Partition, handler func())
	gone(parts []Partition, handler func())
	// begin sets the start positions of new partitions, and returns the offsets that franz-go must fetch itself.
	begin(at map[Partition]Position) map[string]map[int32]kgo.Offset
	// stop is called before the client is closed. wait is called afterwards, and waits for the consumer's goroutines.
	stop()
	wait()
}

// Join implements [Cluster].
func (k *Kafka) Join(cfg MemberConfig) (Member, error) {
	if cfg.SessionTimeout == 0 {
		cfg.SessionTimeout = 45 * time.Second
	}
	if cfg.RebalanceTimeout == 0 {
		cfg.RebalanceTimeout = time.Minute
	}
	if cfg.Begin == nil {
		cfg.Begin = k.begin
	}
	if cfg.Gone == nil {
		cfg.Gone = k.start
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{
		kafka: k, cfg: cfg, cancel: cancel,
		group:  newBalancer(&cfg, k.cfg.Log),
		topics: cfg.Topics, joined: make(chan struct{}), commitLock: make(chan struct{}, 1),
	}
	m.session = newSession(&cfg, m.group, k.cfg.Log, k.guard.abort)
	m.consumer = k.newConsumer(&cfg)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		cancel()
		return nil, ErrClosed
	}
	var err error
	if m.client, err = k.client(ctx, m.options()...); err != nil {
		cancel()
		return nil, fmt.Errorf("join the group: %w", err)
	}
	m.consumer.use(m.client)
	m.wg.Go(func() { m.session.run(ctx) })
	m.wg.Go(func() { m.logSlowJoin(ctx) })
	k.members = append(k.members, m)
	return m, nil
}

// newConsumer returns a fetcher, unless a client option requires franz-go to do the fetching. Such options are a rack,
// by which franz-go picks the replica (KIP-392), and a hook that observes fetches.
func (k *Kafka) newConsumer(cfg *MemberConfig) consumer {
	size := newFetchSize(cfg.FetchMemory, cfg.PartitionMemory)
	rack, _ := k.main.OptValue(kgo.Rack).(string)
	told := hooked(k.main, func(h kgo.Hook) bool {
		switch h.(type) {
		case kgo.HookFetchBatchRead, kgo.HookFetchRecordBuffered, kgo.HookFetchRecordUnbuffered:
			return true
		}
		return false
	})
	if k.cfg.ByRecord || rack != "" || told {
		return &recordConsumer{size: size, backlog: decompress.NewBacklog(k.main), onOutOfRange: cfg.Gone, log: k.cfg.Log, next: map[Partition]Position{}}
	}
	return newFetcher(k, size, cfg)
}

func (m *member) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(m.kafka.cfg.Group),
		kgo.ConsumeTopics(m.cfg.Topics...),
		kgo.Balancers(m.group),
		kgo.WithHooks(m.group, &joinErrors{group: m.kafka.cfg.Group, log: m.kafka.cfg.Log, fail: m.failed}),
		kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // MemberConfig.Begin and Gone choose the offsets
		kgo.AdjustFetchOffsetsFn(m.begin),
		kgo.SessionTimeout(m.cfg.SessionTimeout),
		kgo.RebalanceTimeout(m.cfg.RebalanceTimeout),
		kgo.HeartbeatInterval(heartbeatInterval(m.cfg.SessionTimeout)),
		kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.FetchMaxBytes(16 << 20),
		kgo.FetchMaxPartitionBytes(1 << 20),
		kgo.MetadataMaxAge(time.Minute),
		kgo.OnPartitionsAssigned(m.assigned),
		kgo.OnPartitionsRevoked(m.revoked),
		kgo.OnPartitionsLost(m.lost),
	}
	if m.cfg.Instance != "" {
		opts = append(opts, kgo.InstanceID(m.cfg.Instance))
	}
	return append(opts, m.consumer.options()...)
}

// begin replaces the committed offsets that franz-go has fetched with the result of MemberConfig.Begin.
func (m *member) begin(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	var parts []Partition
	for topic, nums := range offsets {
		for num := range nums {
			parts = append(parts, Partition{Topic: topic, Num: num})
		}
	}
	at := m.cfg.Begin(ctx, parts)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return m.consumer.begin(at), nil
}

// assigned runs before the first record of new partitions is fetched.
func (m *member) assigned(_ context.Context, cl *kgo.Client, by map[string][]int32) {
	parts := partitions(by)
	m.joinedOne.Do(func() { close(m.joined) })
	m.kafka.current.Store(m.session)
	m.session.joined(cl)
	m.consumer.assigned(cl, parts, func() {
		m.group.own(parts, true)
		m.cfg.Assigned(parts)
	})
}

func (m *member) revoked(_ context.Context, _ *kgo.Client, by map[string][]int32) {
	if len(by) == 0 {
		return
	}
	parts := partitions(by)
	m.consumer.gone(parts, func() {
		m.cfg.Revoked(parts)
		m.group.own(parts, false)
	})
}

func (m *member) lost(_ context.Context, _ *kgo.Client, by map[string][]int32) {
	m.session.end()
	parts := partitions(by)
	m.consumer.gone(parts, func() {
		m.group.own(parts, false)
		if len(parts) > 0 {
			m.cfg.Lost(parts)
		}
		m.group.lost()
	})
}

func (m *member) failed(err error) {
	if m.cfg.Failed != nil {
		m.cfg.Failed(err)
	}
}

// Poll implements [Member].
func (m *member) Poll(ctx context.Context) ([]Batch, error) { return m.consumer.poll(ctx) }

// Delivered implements [Member].
func (m *member) Delivered() { m.consumer.delivered() }

// fetchError returns the error to report for a partition, or nil if the client recovers from err by itself.
func fetchError(ctx context.Context, p Partition, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return context.Cause(ctx)
	}
	if errors.Is(err, kerr.FencedInstanceID) {
		return ErrFenced
	}
	if _, ok := errors.AsType[*kgo.ErrGroupSession](err); ok || kerr.IsRetriable(err) {
		return nil // the client rejoins, and reports lost partitions through Lost
	}
	if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		return nil
	}
	return fmt.Errorf("fetch %s: %w", p, clientconfig.Needs("READ", err))
}

// Pause implements [Member].
func (m *member) Pause(parts ...Partition) { m.consumer.pause(parts) }

// Resume implements [Member].
func (m *member) Resume(parts ...Partition) { m.consumer.resume(parts) }

// Seek implements [Member].
func (m *member) Seek(to map[Partition]int64) { m.consumer.seek(to) }

// Commit implements [Member]. franz-go delays a commit during a join. A commit that is rejected anyway, because it was
// in flight when the generation ended, is retried.
func (m *member) Commit(ctx context.Context, offsets map[Partition]Position) error {
	for _, chunk := range splitOffsets(m.kafka.cfg.Group, offsets) {
		if err := m.commitChunk(ctx, chunk); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) commitChunk(ctx context.Context, offsets map[Partition]Position) error {
	ctx = kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error {
		annotate(req, offsets)
		return nil
	})
	mine := m.group.commit(offsets)
	for try := 1; ; try++ {
		left := m.filter(mine, offsets)
		if len(left) == 0 {
			return nil
		}
		waited, err := m.session.await(ctx)
		if err != nil {
			return fmt.Errorf("commit offsets: %w", err)
		}
		if waited {
			try--
			continue
		}
		again, unknown, err := m.commit(ctx, left)
		if err != nil || !again {
			return err
		}
		if try >= unknownTries && len(unknown) > 0 {
			m.kafka.cfg.Log.Debug("offsets are not committed: the group does not know the topics", "topics", unknown)
			offsets = maps.Clone(offsets)
			maps.DeleteFunc(offsets, func(p Partition, _ Position) bool { return slices.Contains(unknown, p.Topic) })
		}
		if err := wait(ctx, try); err != nil {
			return fmt.Errorf("commit offsets: %w", err)
		}
	}
}

// filter returns the offsets of the partitions that this member has owned continuously since the commit began.
func (m *member) filter(mine *core.Commit, offsets map[Partition]Position) map[string]map[int32]kgo.EpochOffset {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	left := map[string]map[int32]kgo.EpochOffset{}
	for p, pos := range offsets {
		if !mine.Holds(p) {
			continue
		}
		if left[p.Topic] == nil {
			left[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		left[p.Topic][p.Num] = kgo.EpochOffset{Epoch: pos.Epoch, Offset: pos.Offset}
	}
	return left
}

// unknownTries is how often a commit is tried for a topic that the group coordinator does not know. The tries take 3 s,
// which is enough for the coordinator to learn of a new topic. After that the topic counts as deleted, and its offsets
// are left out.
const unknownTries = 6

// commit sends one commit request. It returns whether some offsets must be retried, and the topics that the coordinator
// does not know.
func (m *member) commit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset) (again bool, unknown []string, err error) {
	select {
	case m.commitLock <- struct{}{}:
		defer func() { <-m.commitLock }()
	case <-ctx.Done():
		return false, nil, fmt.Errorf("commit offsets: %w", ctx.Err())
	}
	m.client.CommitOffsetsSync(ctx, offsets, func(
		_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, cerr error,
	) {
		if errors.Is(cerr, errCommitHeld) {
			again = true
			return
		}
		if cerr != nil {
			err = fmt.Errorf("commit offsets: %w", cerr)
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				perr := kerr.ErrorForCode(p.ErrorCode)
				switch core.Judge(perr) {
				case core.Done:
				case core.Fenced:
					err = fmt.Errorf("commit offsets: %w", ErrFenced)
				case core.Again:
					again = true
					if errors.Is(perr, kerr.UnknownTopicOrPartition) {
						unknown = append(unknown, t.Topic)
					}
				case core.Failed:
					err = fmt.Errorf("commit the offset of %s-%d: %w", t.Topic, p.Partition, clientconfig.Needs("READ", perr))
				}
			}
		}
	})
	return again, unknown, err
}

// annotate adds the offset metadata to a request, because franz-go's commit API does not take it.
func annotate(req *kmsg.OffsetCommitRequest, offsets map[Partition]Position) {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if pos := offsets[Partition{Topic: t.Topic, Num: p.Partition}]; pos.Metadata != "" {
				p.Metadata = &pos.Metadata
			}
		}
	}
}

// Subscribe implements [Member]. The member rejoins as soon as the client has metadata for a new topic. The group's
// leader also rejoins when a topic has gained partitions.
func (m *member) Subscribe(ctx context.Context, s Subscription) {
	m.mu.Lock()
	before := m.topics
	m.topics = s.Topics
	m.mu.Unlock()
	gone := without(before, s.Topics)
	m.group.subscribe(s.Subs, gone)
	if len(gone) > 0 {
		purged := make(chan struct{})
		m.wg.Go(func() { // in a goroutine, because it blocks while a broker is unreachable
			defer close(purged)
			m.client.PurgeTopicsFromConsuming(gone...)
		})
		select {
		case <-purged:
		case <-ctx.Done():
			return
		}
	}
	m.client.AddConsumeTopics(without(s.Topics, before)...)
	m.client.ForceMetadataRefresh()
}

// without returns the elements of a that are not in b.
func without(a, b []string) []string {
	var left []string
	for _, s := range a {
		if !slices.Contains(b, s) {
			left = append(left, s)
		}
	}
	return left
}

// Holds implements Member.
func (m *member) Holds() bool { return m.session.holds() }

// Rebalance implements [Member].
func (m *member) Rebalance() { m.group.rejoin() }

// Recycle implements [Member].
func (m *member) Recycle(records []plan.Raw) { batch.Recycle(records) }

// ID implements [Member].
func (m *member) ID() string {
	id, _ := m.client.GroupMetadata()
	return id
}

// Leave implements [Member].
func (m *member) Leave(ctx context.Context, stay bool) error {
	m.consumer.delivered()
	id := m.ID()
	m.session.leaving.Store(true)
	err := m.client.LeaveGroupContext(ctx) // sends nothing for a static member
	m.session.end()
	if err == nil && m.cfg.Instance != "" && !stay && id != "" {
		err = m.kafka.group.remove(ctx, id, m.cfg.Instance, "closed")
	}
	if err != nil {
		err = fmt.Errorf("leave the group: %w", err)
	}
	m.close()
	return err
}

// close closes the client without waiting for a broker.
func (m *member) close() {
	m.once.Do(func() {
		m.consumer.stop()
		m.cancel()
		m.client.CloseAllowingRebalance()
		m.consumer.wait()
		m.wg.Wait()
	})
}

func partitions(by map[string][]int32) []Partition {
	var parts []Partition
	for topic, nums := range by {
		for _, n := range nums {
			parts = append(parts, Partition{Topic: topic, Num: n})
		}
	}
	return parts
}

func numbers(parts []Partition) map[string][]int32 {
	by := make(map[string][]int32)
	for _, p := range parts {
		by[p.Topic] = append(by[p.Topic], p.Num)
	}
	return by
}
