// SPDX-License-Identifier: Apache-2.0

package kafkaiotest

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// conn is one process's connection to the cluster.
type conn struct {
	c         *Cluster
	cfg       kafkaio.Config
	closed    bool // guarded by c.mu, like the fields below
	killed    bool
	producers []*producer
}

var _ kafkaio.Cluster = (*conn)(nil)

// Connect opens a connection. It is meant for engine.Config.Connect.
func (c *Cluster) Connect(cfg kafkaio.Config) (kafkaio.Cluster, error) {
	k := &conn{c: c, cfg: cfg}
	c.mu.Lock()
	c.conns = append(c.conns, k)
	away := c.unreachable
	c.mu.Unlock()
	if away {
		k.reportUnreachable(true)
	}
	return k, nil
}

var errUnreachable = errors.New("connection refused")

func (k *conn) reportUnreachable(away bool) {
	switch {
	case k.cfg.OnUnreachable == nil:
	case away:
		k.cfg.OnUnreachable(errUnreachable)
	default:
		k.cfg.OnUnreachable(nil)
	}
}

// step waits until the cluster is reachable, and then calls the fault function.
func (k *conn) step(ctx context.Context, name string, p kafkaio.Partition) error {
	k.c.mu.Lock()
	err := k.c.wait(ctx, k, func() bool { return true })
	fault := k.c.fault
	k.c.mu.Unlock()
	if err == nil && fault != nil {
		err = fault(name, p)
	}
	return err
}

// do calls step and then runs fn under the lock, unless the connection has ended in the meantime.
func (k *conn) do(ctx context.Context, name string, p kafkaio.Partition, fn func()) error {
	if err := k.step(ctx, name, p); err != nil {
		return err
	}
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	if k.closed || k.killed {
		return kafkaio.ErrClosed
	}
	fn()
	return nil
}

func (k *conn) ID(ctx context.Context) (string, error) {
	return k.c.id, k.step(ctx, "id", kafkaio.Partition{})
}

func (k *conn) Topics(ctx context.Context, names ...string) (map[string]kafkaio.Topic, error) {
	found := map[string]kafkaio.Topic{}
	err := k.do(ctx, "topics", kafkaio.Partition{}, func() {
		for _, n := range names {
			if t := k.c.topics[n]; t != nil {
				found[n] = t.info
			}
		}
	})
	return found, err
}

func (k *conn) Outputs(ctx context.Context, names ...string) (map[string]kafkaio.Topic, error) {
	return k.Topics(ctx, names...)
}

func (k *conn) AllTopics(ctx context.Context) (map[string]kafkaio.Topic, error) {
	found := map[string]kafkaio.Topic{}
	err := k.do(ctx, "topics", kafkaio.Partition{}, func() {
		for n, t := range k.c.topics {
			found[n] = t.info
		}
	})
	return found, err
}

func (k *conn) CreateTopics(ctx context.Context, topics []kafkaio.NewTopic) error {
	return k.do(ctx, "create", kafkaio.Partition{}, func() {
		for _, t := range topics {
			if k.c.topics[t.Name] == nil {
				configs := map[string]string{}
				maps.Copy(configs, t.Optional)
				maps.Copy(configs, t.Configs)
				k.c.create(t.Name, t.Partitions, configs)
			}
		}
	})
}

func (k *conn) Uncreated(ctx context.Context, names []string) (uncreated []string, err error) {
	err = k.do(ctx, "topics", kafkaio.Partition{}, func() {
		uncreated = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return k.c.topics[name] != nil })
	})
	return uncreated, err
}

func (k *conn) TopicConfig(ctx context.Context, name, key string) (v string, err error) {
	err = k.do(ctx, "config", kafkaio.Partition{}, func() {
		if t := k.c.topics[name]; t != nil {
			v = t.configs[key]
		}
	})
	return v, err
}

func (k *conn) SetTopicConfigs(ctx context.Context, name string, configs map[string]string) error {
	return k.do(ctx, "config", kafkaio.Partition{}, func() {
		t := k.c.topics[name]
		if t == nil {
			return
		}
		t.configs = maps.Clone(t.configs)
		if t.configs == nil {
			t.configs = map[string]string{}
		}
		maps.Copy(t.configs, configs)
	})
}

func (k *conn) TopicConfigs(ctx context.Context, topics, keys []string) (map[string]map[string]string, error) {
	found := map[string]map[string]string{}
	for _, topic := range topics {
		found[topic] = map[string]string{}
		for _, key := range keys {
			v, err := k.TopicConfig(ctx, topic, key)
			if err != nil {
				return nil, err
			}
			found[topic][key] = v
		}
	}
	return found, nil
}

func (k *conn) Committed(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	return k.committed(ctx, "committed", parts)
}

func (k *conn) LastCommitted(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	return k.committed(ctx, "last committed", parts)
}

func (k *conn) HighWatermarks(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]int64, error) {
	found := map[kafkaio.Partition]int64{}
	err := k.do(ctx, "high watermarks", parts[0], func() {
		for _, p := range parts {
			if l := k.c.log(p); l != nil {
				found[p] = l.end
			}
		}
	})
	return found, err
}

func (k *conn) committed(ctx context.Context, step string, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	found := map[kafkaio.Partition]kafkaio.Position{}
	err := k.do(ctx, step, parts[0], func() {
		for _, p := range parts {
			if pos, ok := k.c.offsets[k.cfg.Group][p]; ok {
				found[p] = pos
			}
		}
	})
	return found, err
}

func (k *conn) Ranges(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Range, error) {
	found := map[kafkaio.Partition]kafkaio.Range{}
	err := k.do(ctx, "ranges", parts[0], func() {
		for _, p := range parts {
			if l := k.c.log(p); l != nil {
				found[p] = kafkaio.Range{Start: l.start, End: l.stable()}
			}
		}
	})
	return found, err
}

func (k *conn) Ends(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	found := map[kafkaio.Partition]kafkaio.Position{}
	err := k.do(ctx, "ends", parts[0], func() {
		for _, p := range parts {
			if l := k.c.log(p); l != nil {
				found[p] = kafkaio.Position{Offset: l.stable(), Epoch: l.epoch}
			}
		}
	})
	return found, err
}

func (k *conn) Settled(ctx context.Context, parts []kafkaio.Partition, waits func(open []kafkaio.Partition)) (ends map[kafkaio.Partition]kafkaio.Position, err error) {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	err = k.c.wait(ctx, k, func() bool {
		first := ends == nil
		if first {
			ends = map[kafkaio.Partition]kafkaio.Position{}
			for _, p := range parts {
				ends[p] = kafkaio.Position{Offset: k.c.log(p).end, Epoch: -1}
			}
		}
		open := slices.DeleteFunc(slices.Clone(parts), func(p kafkaio.Partition) bool { return k.c.log(p).stable() >= ends[p].Offset })
		if first && len(open) > 0 && waits != nil {
			waits(open)
		}
		return len(open) == 0
	})
	return ends, err
}

// begin is the default of kafkaio.MemberConfig.Begin. It returns each partition's committed offset, or else its log
// start.
func (k *conn) begin(ctx context.Context, parts []kafkaio.Partition) map[kafkaio.Partition]kafkaio.Position {
	at, err := k.Committed(ctx, parts)
	for _, p := range parts {
		if _, ok := at[p]; !ok && err == nil {
			at[p], err = k.start(ctx, p, kafkaio.Position{})
		}
	}
	return at
}

// start is the default of kafkaio.MemberConfig.Gone, which replaces an offset that is out of range. It returns the log
// start.
func (k *conn) start(ctx context.Context, p kafkaio.Partition, _ kafkaio.Position) (kafkaio.Position, error) {
	ranges, err := k.Ranges(ctx, []kafkaio.Partition{p})
	return kafkaio.Position{Offset: ranges[p].Start, Epoch: -1}, err
}

func (k *conn) Since(ctx context.Context, p kafkaio.Partition, ms int64) (pos kafkaio.Position, err error) {
	err = k.do(ctx, "since", p, func() {
		pos = kafkaio.Position{Offset: -1, Epoch: -1}
		for _, r := range k.c.log(p).recs {
			if r.Timestamp >= ms {
				pos = kafkaio.Position{Offset: r.Offset, Epoch: r.Epoch}
				return
			}
		}
	})
	return pos, err
}

func (k *conn) EpochEnd(ctx context.Context, p kafkaio.Partition, epoch int32) (pos kafkaio.Position, err error) {
	err = k.do(ctx, "epoch", p, func() {
		l := k.c.log(p)
		pos = kafkaio.Position{Offset: l.end, Epoch: l.epoch}
		if end, ok := l.cuts[epoch]; ok {
			pos = kafkaio.Position{Offset: end, Epoch: epoch}
		}
	})
	return pos, err
}

func (k *conn) DeleteRecords(ctx context.Context, before map[kafkaio.Partition]int64) (err error) {
	derr := k.do(ctx, "delete", kafkaio.Partition{}, func() {
		for p, offset := range before {
			if k.c.topics[p.Topic].configs["cleanup.policy"] == "compact" {
				err = errors.New("the topic is compacted only") // as in Kafka
				continue
			}
			k.c.log(p).deleteBefore(offset)
		}
	})
	return errors.Join(derr, err)
}

func (k *conn) Read(p kafkaio.Partition, _ [16]byte, from, end int64) kafkaio.Reader {
	return &reader{k: k, p: p, next: kafkaio.Position{Offset: from, Epoch: -1}, end: end}
}

// Find implements kafkaio.Cluster.
func (k *conn) Find(ctx context.Context, p kafkaio.Partition, offset int64) (found topicidentity.Finding, err error) {
	err = k.do(ctx, "read", p, func() {
		l := k.c.log(p)
		switch recs, _ := l.read(offset, offset+1); {
		case offset < l.start:
			found.Status = topicidentity.Deleted
		case offset >= l.end:
			found.Status = topicidentity.Beyond
		case len(recs) == 0:
			found.Status = topicidentity.Compacted
		default:
			found.Record = kafkaio.WitnessOf(&recs[0])
		}
	})
	return found, err
}

// Members implements kafkaio.Cluster. The engine uses the list to find members of older releases. This cluster has
// none, so the list is empty.
func (k *conn) Members(context.Context) ([]assign.Member, error) { return nil, nil }

// Yield implements kafkaio.Cluster.
func (k *conn) Yield(ctx context.Context, instance string) (others bool, err error) {
	err = k.do(ctx, "yield", kafkaio.Partition{}, func() {
		if g := k.c.groups[k.cfg.Group]; g != nil {
			for _, m := range g.members {
				others = others || !m.left && m.cfg.Instance != instance
			}
		}
	})
	return others, err
}

// Limit implements kafkaio.Cluster. This cluster accepts records of any size.
func (k *conn) Limit(string, int32) {}

// Close implements kafkaio.Cluster.
func (k *conn) Close() {
	k.c.mu.Lock()
	k.closed = true
	for _, l := range k.c.producers {
		if l.k == k {
			l.abort(kafkaio.ErrClosed)
		}
	}
	k.c.cond.Broadcast()
	k.c.mu.Unlock()
	k.c.wg.Wait()
}

type reader struct {
	k    *conn
	p    kafkaio.Partition
	next kafkaio.Position
	end  int64
}

// chunk is the most records that a read or a poll returns of one partition.
const chunk = 100

func (r *reader) Next(ctx context.Context) (recs []plan.Raw, _ kafkaio.Position, err error) {
	if r.next.Offset >= r.end {
		return nil, r.next, io.EOF
	}
	derr := r.k.do(ctx, "read", r.p, func() {
		l := r.k.c.log(r.p)
		if r.next.Offset < l.start {
			err = &kafkaio.OutOfRangeError{Partition: r.p, Offset: r.next.Offset}
			return
		}
		recs, r.next.Offset = l.read(r.next.Offset, r.end)
		if n := len(recs); n > 0 {
			r.next.Epoch = recs[n-1].Epoch
		}
	})
	if derr != nil {
		err = derr
	}
	return recs, r.next, err
}

// read returns up to chunk records of [from, end), and the offset after them.
func (l *log) read(from, end int64) ([]plan.Raw, int64) {
	var recs []plan.Raw
	first, _ := slices.BinarySearchFunc(l.recs, from, func(r plan.Raw, offset int64) int { return int(r.Offset - offset) })
	for _, r := range l.recs[first:] {
		if r.Offset >= end {
			return recs, end
		}
		if len(recs) == chunk {
			return recs, recs[chunk-1].Offset + 1
		}
		recs = append(recs, r)
	}
	return recs, min(end, l.end)
}
