// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/fetchpacing"
	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
)

// A fetcher fetches the batches of a member's partitions. A [fetchstate.Set] decides what to fetch. The fetcher runs
// one goroutine per broker connection (runConn), and one per topic whose leaders are being looked up (lookUpLeaders).
// Each connection is at most one response ahead of Poll. While records arrive steadily, a [fetchpacing.Pacer] delays
// fetches so that each returns more records.
type fetcher struct {
	kafka        *Kafka
	size         *fetchSize
	onOutOfRange func(ctx context.Context, p Partition, at Position) (Position, error) // chooses a new position for an offset that is out of range
	rested       func()
	room         func() int64
	gate         *gate
	cancel       context.CancelFunc
	wg           sync.WaitGroup
	ended        context.Context
	ready        chan struct{} // capacity 1: there may be something to poll
	inUse        chan struct{} // closed once the method use has set the client
	client       *kgo.Client   // the group's client

	maxWait time.Duration
	minWant int32
	decoder decoder
	counted bool // a user's franz-go hook counts the bytes of fetches

	mu     sync.Mutex
	closed bool
	state  *fetchstate.Set
	pacer  *fetchpacing.Pacer
	conns  map[fetchstate.Conn]chan struct{} // capacity 1: wakes the goroutine of a connection
}

// newFetcher returns a fetcher, which sends no request until its method use is called.
func newFetcher(k *Kafka, size *fetchSize, cfg *MemberConfig) *fetcher {
	ctx, cancel := context.WithCancel(k.ctx)
	var period time.Duration
	if cfg.Rested != nil {
		period = cmp.Or(k.send.unlessLingerIsSet(cfg.FetchPeriod), min(k.send.linger, 10*time.Millisecond))
	}
	return &fetcher{
		kafka: k, size: size, onOutOfRange: cfg.Gone, rested: cfg.Rested, room: cfg.Room, decoder: decoder{piece: cfg.Piece}, gate: newGate(), ended: ctx, cancel: cancel,
		ready: make(chan struct{}, 1), inUse: make(chan struct{}),
		state: fetchstate.NewSet(cfg.FetchMemory), pacer: fetchpacing.New(period), conns: map[fetchstate.Conn]chan struct{}{},
	}
}

// options implements consumer.
func (f *fetcher) options() []kgo.Opt { return []kgo.Opt{f.decoder.option()} }

// use sets the group's client, whose fetch options apply to the fetcher too. That client fetches nothing itself.
func (f *fetcher) use(client *kgo.Client) {
	f.client = client
	f.size.use(client)
	f.decoder.follow(client)
	f.maxWait, _ = client.OptValue(kgo.FetchMaxWait).(time.Duration)
	f.minWant, _ = client.OptValue(kgo.FetchMinBytes).(int32)
	f.counted = hooked(client, countsBytes)
	close(f.inUse)
	f.wg.Go(func() { f.listen(f.ended) })
}

// listen polls the group's client for group errors.
func (f *fetcher) listen(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := f.client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(func(topic string, num int32, err error) {
			if err = fetchError(ctx, Partition{Topic: topic, Num: num}, err); err != nil && ctx.Err() == nil {
				f.do(func(s *fetchstate.Set) { s.AddError(err) })
			}
		})
	}
}

// do applies an event to the fetch state, and starts the work that results from it.
func (f *fetcher) do(event func(s *fetchstate.Set)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	event(f.state)
	effects := f.state.Effects()
	if effects.Pollable {
		signal(f.ready)
	}
	for _, topic := range effects.Leaderless {
		f.wg.Go(func() { f.lookUpLeaders(f.ended, topic) })
	}
	for _, it := range effects.OutOfRange {
		f.wg.Go(func() { f.resetOffset(f.ended, it) })
	}
	for _, node := range effects.Nodes {
		f.wakeLocked(fetchstate.Conn{Node: node})
		f.wakeLocked(fetchstate.Conn{Node: node, Second: true})
	}
}

// wakeLocked wakes a connection's goroutine if there may be a request for it. The first call starts the goroutine.
func (f *fetcher) wakeLocked(conn fetchstate.Conn) {
	if f.state.Idle(conn) {
		return
	}
	wake := f.conns[conn]
	if wake == nil {
		wake = make(chan struct{}, 1)
		f.conns[conn] = wake
		line := f.pacer.AddConn()
		f.wg.Go(func() { f.runConn(f.ended, conn, line, wake) })
	}
	signal(wake)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // a signal is already pending
	}
}

// lookUpLeaders looks up the leaders of a topic until all its partitions have one.
func (f *fetcher) lookUpLeaders(ctx context.Context, topic string) {
	for {
		now := f.kafka.lead.of(topic)
		f.mu.Lock()
		tries, stale, ok := f.state.LeaderNeeded(topic, now)
		f.mu.Unlock()
		if !ok || tries > 1 && wait(ctx, tries-1) != nil {
			return
		}
		have := now
		if !stale {
			have = nil
		}
		d, err := f.kafka.lead.ask(ctx, topic, have, false)
		if ctx.Err() != nil {
			return
		}
		f.do(func(s *fetchstate.Set) {
			if err == nil {
				s.SetLeaders(topic, d)
				return
			}
			_, refused := errors.AsType[*kerr.Error](err)
			s.LeaderLookupFailed(topic, err, refused && !kerr.IsRetriable(err))
		})
	}
}

// resetOffset gets a new position for a partition whose offset is out of range.
func (f *fetcher) resetOffset(ctx context.Context, it fetchstate.Item) {
	to, err := f.onOutOfRange(ctx, it.Partition, Position{Offset: it.Offset, Epoch: it.Epoch})
	if ctx.Err() != nil {
		return
	}
	f.do(func(s *fetchstate.Set) {
		if err != nil {
			s.ReplaceFailed(it, err)
			return
		}
		s.Replace(it, to.Offset, to.Epoch)
	})
}

// runConn sends the requests of one connection, one at a time.
func (f *fetcher) runConn(ctx context.Context, conn fetchstate.Conn, line *fetchpacing.Conn, wake chan struct{}) {
	select {
	case <-f.inUse:
	case <-ctx.Done():
		return
	}
	var session fetchstate.Session
	session.Disabled, _ = f.client.OptValue(kgo.DisableFetchSessions).(bool)
	for ctx.Err() == nil {
		var r fetchstate.Request
		now := time.Now()
		f.mu.Lock()
		rest := f.pacer.Rest(line, now)
		if rest == 0 {
			r = f.state.Next(conn)
		}
		f.mu.Unlock()
		if r.Kind == fetchstate.Nothing {
			select {
			case <-wake:
			case <-after(rest):
			case <-ctx.Done():
			}
			continue
		}
		results, err := f.request(ctx, &session, &r)
		if err != nil {
			f.kafka.cfg.Log.Debug("a broker does not respond to fetches", "node", conn.Node, "err", err)
			if conn.Second {
				f.client.ForceMetadataRefresh()
			}
		}
		if ctx.Err() == nil {
			r.Truncated(results, func(p Partition, was, to int64) { warnTruncated(f.kafka.cfg.Log, p, was, to) })
			f.done(&r, results, line, now)
		}
	}
}

// after is [time.After], but 0 means never.
func after(d time.Duration) <-chan time.Time {
	if d == 0 {
		return nil
	}
	return time.After(d)
}

// done ends a request that began at the given time.
func (f *fetcher) done(r *fetchstate.Request, results []*fetchstate.Result, line *fetchpacing.Conn, began time.Time) {
	now := time.Now()
	records, behind := fetchstate.Yield(results, r.MaxBytes)
	f.do(func(s *fetchstate.Set) {
		s.Done(r, results)
		if f.pacer.Responded(line, fetchpacing.Response{Took: now.Sub(began), Records: records, Behind: behind}, now) {
			for conn := range f.conns {
				f.wakeLocked(conn)
			}
		}
	})
}

// warnTruncated logs that records which were already read have been truncated from the log.
func warnTruncated(log *slog.Logger, p Partition, was, to int64) {
	log.Warn("the log of a partition was truncated below records that were already read: reading continues at the truncation point",
		"topic", p.Topic, "partition", p.Num, "was", was, "offset", to, "lost", was-to)
}

// poll implements consumer.
func (f *fetcher) poll(ctx context.Context) ([]Batch, error) {
	for {
		if f.ended.Err() != nil {
			return nil, ErrClosed
		}
		f.mu.Lock()
		some, hold := f.state.Pollable(), time.Duration(0)
		if some {
			hold = f.pacer.Hold(time.Now())
		}
		f.mu.Unlock()
		if some && hold == 0 || ctx.Err() != nil {
			first := f.gate.poll()
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			var taken []fetchstate.Batch
			var errs []error
			f.do(func(s *fetchstate.Set) {
				taken, errs = s.Take()
				if f.pacer.Polled(time.Now()) {
					f.rested()
				}
			})
			if len(taken)+len(errs) > 0 {
				batches := make([]Batch, len(taken))
				for i, b := range taken {
					batches[i] = Batch(b)
				}
				return batches, errors.Join(errs...)
			}
			if first { // a pause or a rebalance has removed the batches in the meantime
				f.gate.delivered()
			}
		}
		select {
		case <-f.ready:
		case <-after(hold):
		case <-ctx.Done():
		case <-f.ended.Done():
		}
	}
}

func (f *fetcher) delivered() { f.gate.delivered() }

func (f *fetcher) pause(parts []Partition) { f.do(func(s *fetchstate.Set) { s.Pause(parts) }) }

func (f *fetcher) resume(parts []Partition) { f.do(func(s *fetchstate.Set) { s.Resume(parts) }) }

func (f *fetcher) seek(to map[Partition]int64) { f.do(func(s *fetchstate.Set) { s.Seek(to) }) }

func (f *fetcher) assigned(client *kgo.Client, parts []Partition, handler func()) {
	f.gate.handle(func() {
		client.PauseFetchPartitions(numbers(parts)) // permanently: the fetcher does the fetching
		f.do(func(s *fetchstate.Set) { s.Assign(parts) })
		handler()
	})
}

func (f *fetcher) gone(parts []Partition, handler func()) {
	f.gate.handle(func() {
		f.do(func(s *fetchstate.Set) { s.Drop(parts) })
		handler()
	})
}

// begin implements consumer. The client gets no offsets, because it fetches nothing.
func (f *fetcher) begin(at map[Partition]Position) map[string]map[int32]kgo.Offset {
	f.do(func(s *fetchstate.Set) {
		for p, pos := range at {
			s.Begin(p, pos.Offset, pos.Epoch)
		}
	})
	return map[string]map[int32]kgo.Offset{}
}

// stop ends polls, and lets waiting rebalance callbacks run. It does not wait for the goroutines.
func (f *fetcher) stop() {
	f.gate.end()
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
}

// wait waits for the goroutines to end, after stop.
func (f *fetcher) wait() { f.wg.Wait() }
