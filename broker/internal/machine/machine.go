// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrPassedOver is the fate of an entry that a core does not know: a newer release may have written it.
var ErrPassedOver = errors.New("unknown entry")

// A Log is an internal topic. For one partition a machine never calls Append and Replay, or either twice, at the same
// time; for different partitions it does.
type Log interface {
	// Append writes recs in order and returns once they are below the high watermark. After an error the records may
	// or may not be in the log, but which of the two is settled: a later Replay shows it. It keeps neither recs nor the
	// bytes in it after it has returned.
	Append(ctx context.Context, partition int32, recs []Record) error

	// Replay calls fn with every entry of a partition from the log start to its end, in order. Its bytes are valid
	// during the call only.
	Replay(ctx context.Context, partition int32, fn func(Entry) error) error
}

// A Shared log is one whose partitions may be led by other brokers. A machine runs only while this one leads.
type Shared interface {
	// Term returns the log as this broker leads a partition now, or nil if it does not. over is closed when that
	// has changed. The log fails only after its context has ended if the cause is that the term is over.
	Term(partition int32) (log Log, over <-chan struct{})
}

// Config is what a machine needs to know.
type Config struct {
	Log            Log // may be [Shared]
	Partition      int32
	New            func() Core // an empty core, ready for a replay
	MaxAppendBytes int         // of the records of one append; 0: no limit
	Logger         *slog.Logger
}

var reloadBackoff = backoff.Exponential{First: 100 * time.Millisecond, Max: 5 * time.Second}

// A Machine runs one core. All fields below the channels belong to the goroutine in run.
//
//	        replay ended            append failed
//	Loading ------------> Active ------------------> Loading
//	  ^  | replay failed
//	  +--+
//
// The first failure is followed by a replay at once, further ones by a pause
// before it, until an append succeeds: a log that cannot be written to must not
// be read over and over.
//
// While an append is under way, further events are stepped and their records
// gather for the next one (group commit). There is no bound on these but the
// number of requests that wait for them.
type Machine struct {
	cfg Config
	log *slog.Logger

	inbox    chan *Call     // a few wait while an event is stepped; then callers do
	done     chan struct{}  // closed when run has returned
	replayed chan Core      // room for one: a replay never waits for the loop
	appended chan appending // likewise
	tasks    chan outcome
	worker   sync.WaitGroup // the replay, the append and the tasks under way

	led       Log  // of the term; nil: another broker leads
	core      Core // nil while loading
	lastToken Token
	waiting   map[Token]*Call
	held      []Reply  // replies that wait for records
	pending   []Record // records that wait for an append
	steps     []int    // how many of them each step made: they are appended together
	next      uint64   // number of the first record in pending
	committed uint64   // number of the last record below the high watermark
	busy      bool     // an append is under way
	timer     *time.Timer
	reload    time.Duration // pause before the next replay
}

// appending is the end of an append: of the records up to number last.
type appending struct {
	last uint64
	err  error
}

// An outcome is the event of a task that core asked for.
type outcome struct {
	core  Core
	event Event
}

func newMachine(cfg Config) *Machine {
	return &Machine{
		cfg:      cfg,
		log:      cfg.Logger.With("partition", cfg.Partition),
		inbox:    make(chan *Call, 64),
		done:     make(chan struct{}),
		replayed: make(chan Core, 1),
		appended: make(chan appending, 1),
		tasks:    make(chan outcome),
		waiting:  make(map[Token]*Call),
	}
}

// run serves the machine until ctx ends.
func (m *Machine) run(ctx context.Context) {
	defer close(m.done)
	m.timer = time.NewTimer(time.Hour)
	m.timer.Stop()
	defer m.timer.Stop()
	for ctx.Err() == nil {
		var over <-chan struct{}
		m.led = m.cfg.Log
		if shared, ok := m.led.(Shared); ok {
			m.led, over = shared.Term(m.cfg.Partition)
		}
		m.runTerm(ctx, over)
		if ctx.Err() == nil {
			m.refuseAll(CodeNotCoordinator)
		}
	}
	m.refuseAll(CodeNotAvailable)
}

// runTerm serves until over is closed or ctx ends, and leaves the machine without a core.
func (m *Machine) runTerm(ctx context.Context, over <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer m.forget()
	defer cancel()
	if m.led != nil {
		m.load(ctx)
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-over:
			return
		case q := <-m.inbox:
			m.serve(ctx, q)
		case <-m.timer.C:
			m.tick(ctx)
		case loaded := <-m.replayed:
			m.activate(ctx, loaded)
		case a := <-m.appended:
			m.appendEnded(ctx, a)
		case o := <-m.tasks:
			if o.core == m.core {
				m.take(ctx, m.core.Step(time.Now(), o.event))
			}
		}
	}
}

// forget waits for the work of a term that has ended, and drops its results and its state.
func (m *Machine) forget() {
	m.timer.Stop()
	m.worker.Wait()
	for len(m.replayed) > 0 {
		<-m.replayed
	}
	for len(m.appended) > 0 {
		<-m.appended
	}
	m.core, m.pending, m.steps, m.held, m.busy, m.reload = nil, nil, nil, nil, false, 0
}

// serve steps a request, or refuses it while the log is replayed.
func (m *Machine) serve(ctx context.Context, q *Call) {
	if m.led == nil {
		q.answer <- Answer{Code: CodeNotCoordinator}
		return
	}
	m.lastToken++
	ev := q.event(m.lastToken)
	q.event = nil // a request that waits for long is not kept for as long
	if m.core == nil && mutant.On(mutant.GroupEmptyWhileLoading) {
		m.core = m.cfg.New()
	}
	if m.core == nil {
		q.answer <- Answer{Code: CodeLoading}
		return
	}
	m.waiting[m.lastToken] = q
	now := time.Now()
	fx := m.core.Step(now, ev)
	q.work.Helped(now)
	m.take(ctx, fx)
}

// tick fires the timers of the core, or tries to load again.
func (m *Machine) tick(ctx context.Context) {
	if m.core == nil {
		m.load(ctx)
		return
	}
	m.take(ctx, m.core.Step(time.Now(), nil))
}

// take carries out the effects of a step.
func (m *Machine) take(ctx context.Context, fx Effects) {
	for _, n := range fx.Notes {
		m.log.LogAttrs(ctx, slog.LevelInfo, n.Text, n.Attrs...)
	}
	if n := len(fx.Records); n > 0 {
		m.pending = append(m.pending, fx.Records...)
		m.steps = append(m.steps, n)
	}
	for _, r := range fx.Replies {
		if r.After > m.committed && !mutant.On(mutant.GroupAnswerBeforeAppend) {
			m.held = append(m.held, r)
			continue
		}
		m.answer(ctx, r)
	}
	if fx.Deadline.IsZero() {
		m.timer.Stop()
	} else {
		m.timer.Reset(time.Until(fx.Deadline))
	}
	m.startAppend(ctx)
}

// answer sends a reply, or begins the task that it is. Nobody may wait for it any more: see [Call].
func (m *Machine) answer(ctx context.Context, r Reply) {
	if task, ok := r.Body.(Task); ok {
		m.begin(ctx, task)
		return
	}
	if q, ok := m.waiting[r.Token]; ok {
		delete(m.waiting, r.Token)
		q.answer <- Answer{Body: r.Body}
	}
}

func (m *Machine) begin(ctx context.Context, task Task) {
	core := m.core
	m.worker.Go(func() {
		ev := task(ctx)
		if ev == nil {
			return
		}
		select {
		case m.tasks <- outcome{core, ev}:
		case <-ctx.Done():
		}
	})
}

// startAppend appends what is pending, as much as one append may hold, unless
// one is under way.
func (m *Machine) startAppend(ctx context.Context) {
	if m.busy || len(m.pending) == 0 {
		return
	}
	n := m.nextAppend()
	recs := m.pending[:n:n]
	m.pending = m.pending[n:]
	if len(m.pending) == 0 {
		m.pending = nil
	}
	m.next += uint64(n)
	last := m.next - 1
	m.busy = true
	m.worker.Go(func() {
		m.appended <- appending{last, m.led.Append(ctx, m.cfg.Partition, recs)}
	})
}

// nextAppend takes from steps what goes into one append, and returns how many
// records that are. The records of a step are one whole, such as a group that
// changes its type, and stay together unless they are too many for an append.
func (m *Machine) nextAppend() int {
	size := 0
	fits := func(recs []Record) (n int) {
		for ; n < len(recs); n++ {
			size += recs[n].Bytes()
			if m.cfg.MaxAppendBytes > 0 && size > m.cfg.MaxAppendBytes {
				return n
			}
		}
		return n
	}
	n, steps := 0, 0
	for ; steps < len(m.steps); steps++ {
		of := m.pending[n : n+m.steps[steps]]
		if fit := fits(of); fit < len(of) {
			if n == 0 { // too many in any case
				n = max(1, fit)
				m.steps[0] -= n
				if m.steps[0] > 0 {
					return n
				}
				steps++
			}
			break
		}
		n += len(of)
	}
	m.steps = m.steps[steps:]
	if len(m.steps) == 0 {
		m.steps = nil
	}
	return n
}

// appendEnded lets go of the replies that waited for the records of an append,
// or, if it failed, of the state that is ahead of the log.
func (m *Machine) appendEnded(ctx context.Context, a appending) {
	m.busy = false
	if a.err != nil {
		if ctx.Err() == nil {
			m.log.Error("appending to an internal topic failed; reloading its state", "err", a.err)
			m.unload(ctx)
		}
		return
	}
	m.committed = a.last
	m.reload = 0
	held := m.held
	m.held = m.held[:0]
	for _, r := range held {
		if r.After > m.committed {
			m.held = append(m.held, r)
			continue
		}
		m.answer(ctx, r)
	}
	clear(held[len(m.held):])
	m.startAppend(ctx)
}

// unload drops the state and begins to load it from the log.
func (m *Machine) unload(ctx context.Context) {
	m.core, m.pending, m.steps, m.held = nil, nil, nil, nil
	m.refuseAll(CodeLoading)
	if m.reload == 0 {
		m.reload = reloadBackoff.First
		m.load(ctx)
		return
	}
	m.loadLater()
}

// loadLater has tick load again after a pause.
func (m *Machine) loadLater() {
	m.timer.Reset(m.reload)
	m.reload = reloadBackoff.After(m.reload)
}

// refuseAll answers all requests that wait.
func (m *Machine) refuseAll(code int16) {
	for t, q := range m.waiting {
		delete(m.waiting, t)
		q.answer <- Answer{Code: code}
	}
}

// load begins to replay the log into a new core.
func (m *Machine) load(ctx context.Context) {
	m.timer.Stop()
	m.worker.Go(func() {
		c := m.cfg.New()
		if err := m.replay(ctx, c); err != nil {
			if ctx.Err() == nil {
				m.log.Error("replaying an internal topic failed; retrying", "err", err)
			}
			c = nil
		}
		m.replayed <- c
	})
}

// replay reads the log into c. Entries that cannot be decoded are reported and
// passed over: one damaged entry must not take all state away.
func (m *Machine) replay(ctx context.Context, c Core) error {
	position := 0
	err := m.led.Replay(ctx, m.cfg.Partition, func(e Entry) error {
		err := c.Replay(e)
		level := slog.LevelError
		if errors.Is(err, ErrPassedOver) {
			level = slog.LevelDebug
		}
		if err != nil {
			m.log.Log(ctx, level, "skipping a record of an internal topic", "position", position, "timestamp", e.Timestamp, "err", err)
		}
		position++
		return ctx.Err()
	})
	if err != nil {
		return fmt.Errorf("replay partition %d after %d records: %w", m.cfg.Partition, position, err)
	}
	return nil
}

// activate takes a core that was loaded; nil means that the replay failed.
func (m *Machine) activate(ctx context.Context, c Core) {
	if c == nil {
		m.reload = max(m.reload, reloadBackoff.First)
		m.loadLater()
		return
	}
	m.core, m.committed, m.next = c, 0, 1
	m.take(ctx, c.Loaded(time.Now()))
}
