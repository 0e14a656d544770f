// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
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

// A fetcher fetches the batches of a member's partitions. A [fetchstate.Set] decides what is fetched. The fetcher has a
// goroutine for each connection to a broker, which sends the Set's requests (pull), and one for each topic whose
// leaders are being looked up (ask). Each connection is at most one answer ahead of Poll. In a steady flow they
// rest between fetches, as a [fetchpacing.Rhythm] says.
type fetcher struct {
	link   *Kafka
	size   *fetchSize
	goOn   func(ctx context.Context, p Partition, at Position) (Position, error) // where a partition is read on whose offset is out of range
	rested func()
	room   func() int64
	gate   *gate
	cancel context.CancelFunc
	wg     sync.WaitGroup
	ended  context.Context
	ready  chan struct{} // capacity 1: there may be something to poll
	inUse  chan struct{} // closed when client is set
	client *kgo.Client   // the group's

	maxWait time.Duration
	minWant int32
	decoder decoder
	counted bool // a hook counts the bytes of fetches

	mu      sync.Mutex
	closed  bool
	cursors *fetchstate.Set
	rhythm  *fetchpacing.Rhythm
	pulls   map[fetchstate.Conn]chan struct{} // capacity 1: wakes the goroutine of a connection
}

// newFetcher makes a fetcher. It asks for nothing before use.
func newFetcher(k *Kafka, size *fetchSize, cfg *MemberConfig) *fetcher {
	ctx, cancel := context.WithCancel(k.ctx)
	var linger time.Duration
	if cfg.Rested != nil {
		linger = k.wire.linger
	}
	return &fetcher{
		link: k, size: size, goOn: cfg.Gone, rested: cfg.Rested, room: cfg.Room, decoder: decoder{piece: cfg.Piece}, gate: newGate(), ended: ctx, cancel: cancel,
		ready: make(chan struct{}, 1), inUse: make(chan struct{}),
		cursors: fetchstate.NewSet(cfg.FetchMemory), rhythm: fetchpacing.New(linger), pulls: map[fetchstate.Conn]chan struct{}{},
	}
}

// options implements intake.
func (f *fetcher) options() []kgo.Opt { return []kgo.Opt{f.decoder.option()} }

// use sets the group's client. Its options on fetches count here too. It fetches nothing itself.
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

// listen polls the group's client for errors of the group.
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

// do tells the cursors of an event, and starts what follows from it.
func (f *fetcher) do(event func(s *fetchstate.Set)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	event(f.cursors)
	effects := f.cursors.Effects()
	if effects.Pollable {
		signal(f.ready)
	}
	for _, topic := range effects.Leaderless {
		f.wg.Go(func() { f.ask(f.ended, topic) })
	}
	for _, it := range effects.OutOfRange {
		f.wg.Go(func() { f.replace(f.ended, it) })
	}
	for _, node := range effects.Nodes {
		f.wakeLocked(fetchstate.Conn{Node: node})
		f.wakeLocked(fetchstate.Conn{Node: node, Second: true})
	}
}

// wakeLocked has a connection's goroutine look for a request, if there may be one. The first call starts it.
func (f *fetcher) wakeLocked(conn fetchstate.Conn) {
	if f.cursors.Idle(conn) {
		return
	}
	wake := f.pulls[conn]
	if wake == nil {
		wake = make(chan struct{}, 1)
		f.pulls[conn] = wake
		line := f.rhythm.Line()
		f.wg.Go(func() { f.pull(f.ended, conn, line, wake) })
	}
	signal(wake)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // a signal is waiting already
	}
}

// ask looks up the leaders of a topic until all its partitions have one.
func (f *fetcher) ask(ctx context.Context, topic string) {
	for {
		now := f.link.lead.of(topic)
		f.mu.Lock()
		tries, stale, ok := f.cursors.LeaderNeeded(topic, now)
		f.mu.Unlock()
		if !ok || tries > 1 && wait(ctx, tries-1) != nil {
			return
		}
		have := now
		if !stale {
			have = nil
		}
		d, err := f.link.lead.ask(ctx, topic, have, false)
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

// replace asks where a partition is read on whose offset is out of range.
func (f *fetcher) replace(ctx context.Context, it fetchstate.Item) {
	to, err := f.goOn(ctx, it.Partition, Position{Offset: it.Offset, Epoch: it.Epoch})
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

// pull sends the requests for a connection, one at a time.
func (f *fetcher) pull(ctx context.Context, conn fetchstate.Conn, line *fetchpacing.Line, wake chan struct{}) {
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
		rest := f.rhythm.Rest(line, now)
		if rest == 0 {
			r = f.cursors.Next(conn)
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
		answers, err := f.request(ctx, &session, &r)
		if err != nil {
			f.link.cfg.Log.Debug("a broker does not answer a member's fetches", "node", conn.Node, "err", err)
			if conn.Second {
				f.client.ForceMetadataRefresh()
			}
		}
		if ctx.Err() == nil {
			r.Truncated(answers, func(p Partition, was, to int64) { warnCut(f.link.cfg.Log, p, was, to) })
			f.done(&r, answers, line, now)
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
func (f *fetcher) done(r *fetchstate.Request, answers []*fetchstate.Answer, line *fetchpacing.Line, began time.Time) {
	now := time.Now()
	records, behind := fetchstate.Yield(answers, r.MaxBytes)
	f.do(func(s *fetchstate.Set) {
		s.Done(r, answers)
		if f.rhythm.Answered(line, fetchpacing.Answer{Took: now.Sub(began), Records: records, Behind: behind}, now) {
			for conn := range f.pulls {
				f.wakeLocked(conn)
			}
		}
	})
}

// warnCut logs that records were read which are not in the log any more.
func warnCut(log *slog.Logger, p Partition, was, to int64) {
	log.Warn("the log of a partition was cut, and is read on from there: what was read beyond is not in it any more",
		"topic", p.Topic, "partition", p.Num, "was", was, "offset", to, "lost", was-to)
}

// poll implements intake.
func (f *fetcher) poll(ctx context.Context) ([]Batch, error) {
	for {
		if f.ended.Err() != nil {
			return nil, ErrClosed
		}
		f.mu.Lock()
		some, hold := f.cursors.Pollable(), time.Duration(0)
		if some {
			hold = f.rhythm.Hold(time.Now())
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
				if f.rhythm.Polled(time.Now()) {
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
			if first { // a pause or a rebalance has taken it meanwhile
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
		client.PauseFetchPartitions(numbers(parts)) // for good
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

// begin implements intake. The client gets no offsets: it fetches nothing.
func (f *fetcher) begin(at map[Partition]Position) map[string]map[int32]kgo.Offset {
	f.do(func(s *fetchstate.Set) {
		for p, pos := range at {
			s.Begin(p, pos.Offset, pos.Epoch)
		}
	})
	return map[string]map[int32]kgo.Offset{}
}

// stop lets handlers run and ends polls. It does not wait.
func (f *fetcher) stop() {
	f.gate.end()
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
}

// wait waits after stop until the goroutines have ended.
func (f *fetcher) wait() { f.wg.Wait() }
