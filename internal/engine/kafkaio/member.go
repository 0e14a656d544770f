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

// member is a [Member] by the classic group protocol with an assignor of our own.
type member struct {
	link   *Kafka
	cfg    MemberConfig
	client *kgo.Client
	cancel context.CancelFunc
	once   sync.Once
	group  *balancer
	in     intake
	hearts *session
	turn   chan struct{} // capacity 1: holds one during a commit; the wait for the lock of the client could not be cancelled
	wg     sync.WaitGroup

	joined    chan struct{} // closed with the first generation
	joinedOne sync.Once

	mu     sync.Mutex
	topics []string
}

// An intake is how a member comes by its records.
type intake interface {
	poll(ctx context.Context) ([]Batch, error)
	delivered()
	pause(parts []Partition)
	resume(parts []Partition)
	seek(to map[Partition]int64)

	// options are what it needs of the group's client, and use gives that, before any of the
	// methods above is called.
	options() []kgo.Opt
	use(client *kgo.Client)
	// assigned and gone call a handler between a delivery and the next poll, for partitions
	// that are new, and paused, or that bring nothing more.
	assigned(client *kgo.Client, parts []Partition, handler func())
	gone(parts []Partition, handler func())
	// begin takes where new partitions begin, and gives what of it the client is to know.
	begin(at map[Partition]Position) map[string]map[int32]kgo.Offset
	// stop ends it before the client is closed, and wait waits for what it has begun.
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
		link: k, cfg: cfg, cancel: cancel,
		group:  newBalancer(&cfg, k.cfg.Log),
		topics: cfg.Topics, joined: make(chan struct{}), turn: make(chan struct{}, 1),
	}
	m.hearts = newSession(&cfg, m.group, k.cfg.Log, k.guard.abort)
	m.in = k.intake(&cfg)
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
	m.in.use(m.client)
	m.wg.Go(func() { m.hearts.run(ctx) })
	m.wg.Go(func() { m.tellWait(ctx) })
	k.members = append(k.members, m)
	return m, nil
}

// intake is one of batches, unless an option of the client's needs its own way: a rack, by which
// it picks the replica (KIP-392), or a hook that is told of fetches.
func (k *Kafka) intake(cfg *MemberConfig) intake {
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
		return &records{size: size, backlog: decompress.NewBacklog(k.main), goOn: cfg.Gone, log: k.cfg.Log, next: map[Partition]Position{}}
	}
	return newFetcher(k, size, cfg)
}

func (m *member) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(m.link.cfg.Group),
		kgo.ConsumeTopics(m.cfg.Topics...),
		kgo.Balancers(m.group),
		kgo.WithHooks(m.group, &joinErrors{group: m.link.cfg.Group, log: m.link.cfg.Log, fail: m.failed}),
		kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // Begin and Gone tell
		kgo.AdjustFetchOffsetsFn(m.begin),
		kgo.SessionTimeout(m.cfg.SessionTimeout),
		kgo.RebalanceTimeout(m.cfg.RebalanceTimeout),
		kgo.HeartbeatInterval(heartbeats(m.cfg.SessionTimeout)),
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
	return append(opts, m.in.options()...)
}

// begin replaces the committed offsets that the client has fetched by those that Begin gives.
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
	return m.in.begin(at), nil
}

// assigned runs before the first record of new partitions is fetched.
func (m *member) assigned(_ context.Context, cl *kgo.Client, by map[string][]int32) {
	parts := partitions(by)
	m.joinedOne.Do(func() { close(m.joined) })
	m.link.current.Store(m.hearts)
	m.hearts.joined(cl)
	m.in.assigned(cl, parts, func() {
		m.group.own(parts, true)
		m.cfg.Assigned(parts)
	})
}

func (m *member) revoked(_ context.Context, _ *kgo.Client, by map[string][]int32) {
	if len(by) == 0 {
		return
	}
	parts := partitions(by)
	m.in.gone(parts, func() {
		m.cfg.Revoked(parts)
		m.group.own(parts, false)
	})
}

func (m *member) lost(_ context.Context, _ *kgo.Client, by map[string][]int32) {
	m.hearts.end()
	parts := partitions(by)
	m.in.gone(parts, func() {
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
func (m *member) Poll(ctx context.Context) ([]Batch, error) { return m.in.poll(ctx) }

// Delivered implements [Member].
func (m *member) Delivered() { m.in.delivered() }

// fetchError tells what ends a partition from what the client gets over by itself.
func fetchError(ctx context.Context, p Partition, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return context.Cause(ctx)
	}
	if errors.Is(err, kerr.FencedInstanceID) {
		return ErrFenced
	}
	if _, ok := errors.AsType[*kgo.ErrGroupSession](err); ok || kerr.IsRetriable(err) {
		return nil // it joins again, and tells of what is lost
	}
	if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		return nil
	}
	return fmt.Errorf("fetch %s: %w", p, clientconfig.Needs("READ", err))
}

// Pause implements [Member].
func (m *member) Pause(parts ...Partition) { m.in.pause(parts) }

// Resume implements [Member].
func (m *member) Resume(parts ...Partition) { m.in.resume(parts) }

// Seek implements [Member].
func (m *member) Seek(to map[Partition]int64) { m.in.seek(to) }

// Commit implements [Member]. The client itself holds a commit back while the
// group joins; what is refused all the same (the commit was on its way when the
// generation ended) is tried again.
func (m *member) Commit(ctx context.Context, offsets map[Partition]Position) error {
	for _, portion := range portions(m.link.cfg.Group, offsets) {
		if err := m.commitPortion(ctx, portion); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) commitPortion(ctx context.Context, offsets map[Partition]Position) error {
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
		waited, err := m.hearts.await(ctx)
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
			m.link.cfg.Log.Debug("offsets are not committed: the group does not know the topics", "topics", unknown)
			offsets = maps.Clone(offsets)
			maps.DeleteFunc(offsets, func(p Partition, _ Position) bool { return slices.Contains(unknown, p.Topic) })
		}
		if err := wait(ctx, try); err != nil {
			return fmt.Errorf("commit offsets: %w", err)
		}
	}
}

// filter keeps what this member has owned since the commit began.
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

// unknownTries is how often the offset of a topic is committed that the group's
// coordinator does not know. A new topic is known soon; of one that was deleted there is
// nothing to commit, and what is committed with it shall not wait. It takes 3 s.
const unknownTries = 6

// commit sends a commit. again says that some of it is to be tried again, unknown are
// those topics of it that the coordinator does not know.
func (m *member) commit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset) (again bool, unknown []string, err error) {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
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

// annotate adds the metadata, which the client leaves to be filled in.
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

// Subscribe implements [Member]. A topic that the client does not know yet is joined for
// as soon as it does, and so are partitions that were added to one, by the group's leader.
func (m *member) Subscribe(ctx context.Context, s Subscription) {
	m.mu.Lock()
	before := m.topics
	m.topics = s.Topics
	m.mu.Unlock()
	gone := without(before, s.Topics)
	m.group.subscribe(s.Subs, gone)
	if len(gone) > 0 {
		purged := make(chan struct{})
		m.wg.Go(func() { // it waits for a broker that is away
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

// without gives what is in a and not in b.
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
func (m *member) Holds() bool { return m.hearts.holds() }

// Rebalance implements [Member].
func (m *member) Rebalance() { m.group.again() }

// Recycle implements [Member].
func (m *member) Recycle(records []plan.Raw) { batch.Recycle(records) }

// ID implements [Member].
func (m *member) ID() string {
	id, _ := m.client.GroupMetadata()
	return id
}

// Leave implements [Member].
func (m *member) Leave(ctx context.Context, stay bool) error {
	m.in.delivered()
	id := m.ID()
	m.hearts.leaving.Store(true)
	err := m.client.LeaveGroupContext(ctx) // sends nothing for a static member
	m.hearts.end()
	if err == nil && m.cfg.Instance != "" && !stay && id != "" {
		err = m.link.remove(ctx, id, m.cfg.Instance, "closed")
	}
	if err != nil {
		err = fmt.Errorf("leave the group: %w", err)
	}
	m.close()
	return err
}

// close ends the client without waiting for a broker.
func (m *member) close() {
	m.once.Do(func() {
		m.in.stop()
		m.cancel()
		m.client.CloseAllowingRebalance()
		m.in.wait()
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
