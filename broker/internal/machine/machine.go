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

// ErrPassedOver marks an entry that a core skips because it does not recognize it. A newer release may have written the
// entry.
var ErrPassedOver = errors.New("unknown entry")

// A Log is an internal topic. Calls to Append and Replay never overlap for one partition, but do for different
// partitions.
type Log interface {
	// Append writes recs in order and returns once they are below the high watermark. After an error, the records may
	// or may not be in the log. The outcome is final, though, and a later Replay reveals it. Append retains neither
	// recs nor their bytes.
	Append(ctx context.Context, partition int32, recs []Record) error

	// Replay calls fn with every entry of a partition, in order, from the start of the log to its end. The bytes of an
	// entry are valid only during the call.
	Replay(ctx context.Context, partition int32, fn func(Entry) error) error
}

// Shared is implemented by a Log whose partitions may be led by other brokers. A machine runs only while this broker
// leads its partition.
type Shared interface {
	// Term returns the log for this broker's current leadership term of a partition, or nil if the broker is not the
	// leader. The channel is closed when leadership changes. A call on the log that fails because the term has ended
	// blocks until its context is canceled.
	Term(partition int32) (log Log, over <-chan struct{})
}

// Config configures a machine.
type Config struct {
	Log            Log // may be [Shared]
	Partition      int32
	New            func() Core // returns an empty core, ready for a replay
	MaxAppendBytes int         // limit on the records of one append; 0 means no limit
	Logger         *slog.Logger
}

var reloadBackoff = backoff.Exponential{First: 100 * time.Millisecond, Max: 5 * time.Second}

// A Machine drives the state machine (the [Core]) of one partition.
//
//	        replay ended            append failed
//	Loading ------------> Active ------------------> Loading
//	  ^  | replay failed
//	  +--+
//
// After the first failure the log is replayed at once. Further failures back off until an append succeeds, so that a
// log that cannot be written is not read over and over.
//
// While an append is in flight, the machine keeps passing events to the core, and collects the resulting records for
// the next append (group commit). The number of waiting requests is the only bound on that backlog.
type Machine struct {
	cfg Config
	log *slog.Logger

	inbox    chan *Call        // buffers a few calls; further callers block
	done     chan struct{}     // closed when run has returned
	replayed chan Core         // buffered, so a replay never waits for the loop
	appended chan appendResult // buffered, so an append never waits for the loop
	tasks    chan taskResult
	worker   sync.WaitGroup // the replay, the append and the tasks in flight

	// Only the goroutine that executes the method run may change the fields below.
	termLog   Log  // nil if another broker leads
	core      Core // nil while loading
	lastToken Token
	waiting   map[Token]*Call
	held      []Reply  // replies that wait until their records are committed
	pending   []Record // records that wait for an append
	steps     []int    // for each call of Core.Step, how many pending records it emitted
	next      uint64   // sequence number of the first pending record
	committed uint64   // sequence number of the last record below the high watermark
	busy      bool     // an append is in flight
	timer     *time.Timer
	reload    time.Duration // pause before the next replay
}

// appendResult is the result of an append. The field last is the sequence number of its last record.
type appendResult struct {
	last uint64
	err  error
}

// A taskResult is the event that a [Task] has returned, and the core that started the task.
type taskResult struct {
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
		appended: make(chan appendResult, 1),
		tasks:    make(chan taskResult),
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
		m.termLog = m.cfg.Log
		if shared, ok := m.termLog.(Shared); ok {
			m.termLog, over = shared.Term(m.cfg.Partition)
		}
		m.runTerm(ctx, over)
		if ctx.Err() == nil {
			m.rejectAll(CodeNotCoordinator)
		}
	}
	m.rejectAll(CodeNotAvailable)
}

// runTerm serves one leadership term, until the channel is closed or ctx ends. It then discards the core.
func (m *Machine) runTerm(ctx context.Context, over <-chan struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer m.endTerm()
	defer cancel()
	if m.termLog != nil {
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
				m.applyEffects(ctx, m.core.Step(time.Now(), o.event))
			}
		}
	}
}

// endTerm waits for the goroutines of a finished term, and discards their results and the term's state.
func (m *Machine) endTerm() {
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

// serve passes a request to the core, or rejects it if the machine has no core.
func (m *Machine) serve(ctx context.Context, q *Call) {
	if m.termLog == nil {
		q.answer <- Answer{Code: CodeNotCoordinator}
		return
	}
	m.lastToken++
	ev := q.event(m.lastToken)
	q.event = nil // do not retain the request while the call waits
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
	m.applyEffects(ctx, fx)
}

// tick fires the timers of the core, or tries to load again.
func (m *Machine) tick(ctx context.Context) {
	if m.core == nil {
		m.load(ctx)
		return
	}
	m.applyEffects(ctx, m.core.Step(time.Now(), nil))
}

// applyEffects carries out the effects of a step.
func (m *Machine) applyEffects(ctx context.Context, fx Effects) {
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

// answer sends a reply to the caller that made the request, who may have stopped waiting: see [Call]. A core also uses
// replies to ask for background work: if the reply's body is a [Task], answer starts the task and sends nothing.
func (m *Machine) answer(ctx context.Context, r Reply) {
	if task, ok := r.Body.(Task); ok {
		m.startTask(ctx, task)
		return
	}
	if q, ok := m.waiting[r.Token]; ok {
		delete(m.waiting, r.Token)
		q.answer <- Answer{Body: r.Body}
	}
}

func (m *Machine) startTask(ctx context.Context, task Task) {
	core := m.core
	m.worker.Go(func() {
		ev := task(ctx)
		if ev == nil {
			return
		}
		select {
		case m.tasks <- taskResult{core, ev}:
		case <-ctx.Done():
		}
	})
}

// startAppend appends as many pending records as fit into one append, unless an append is in flight.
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
		m.appended <- appendResult{last, m.termLog.Append(ctx, m.cfg.Partition, recs)}
	})
}

// nextAppend chooses the steps whose records go into the next append. It removes them from m.steps and returns their
// record count. The records of one step belong together: for example, they may switch a consumer group to another
// rebalance protocol. They are split across appends only if they alone exceed MaxAppendBytes.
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
			if n == 0 { // this step alone is too large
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

// appendEnded sends the replies that waited for an append. If the append failed, it drops the state, which is ahead of
// the log.
func (m *Machine) appendEnded(ctx context.Context, a appendResult) {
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
	m.rejectAll(CodeLoading)
	if m.reload == 0 {
		m.reload = reloadBackoff.First
		m.load(ctx)
		return
	}
	m.loadLater()
}

// loadLater schedules another load after a backoff.
func (m *Machine) loadLater() {
	m.timer.Reset(m.reload)
	m.reload = reloadBackoff.After(m.reload)
}

// rejectAll fails all waiting requests with code.
func (m *Machine) rejectAll(code int16) {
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

// replay reads the log into c. Entries that cannot be decoded are logged and skipped, so that one damaged entry does
// not make all state unavailable.
func (m *Machine) replay(ctx context.Context, c Core) error {
	position := 0
	err := m.termLog.Replay(ctx, m.cfg.Partition, func(e Entry) error {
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

// activate installs a loaded core. A nil core means that the replay failed.
func (m *Machine) activate(ctx context.Context, c Core) {
	if c == nil {
		m.reload = max(m.reload, reloadBackoff.First)
		m.loadLater()
		return
	}
	m.core, m.committed, m.next = c, 0, 1
	m.applyEffects(ctx, c.Loaded(time.Now()))
}
