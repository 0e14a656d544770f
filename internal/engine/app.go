// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/standby"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// An App is a running instance of a plan. Its methods may be called concurrently.
type App struct {
	plan *plan.Plan
	cfg  Config
	log  *slog.Logger
	dir  *taskstore.Dir
	life *lifecycle

	// Sources belongs to package query: what its handles of a store share.
	Sources sync.Map

	hard       context.Context // its end ends everything at once
	stopHard   context.CancelCauseFunc
	closeReq   chan struct{} // closed: close in good order
	reqOnce    sync.Once
	failed     chan struct{} // closed with the first error
	leaving    chan struct{} // closed when the App begins to close or fails
	done       chan struct{} // closed at the very end
	wg         sync.WaitGroup
	openings   chan struct{} // places of tasks that start: see restore_turn.go
	restores   chan struct{} // of those that read long changelogs
	firsts     *firstCommits
	pressure   *pressure
	memory     *memory
	commits    atomic.Int64 // that ended well
	committing atomic.Int64 // ns that they took
	demanded   atomic.Int64 // commits that queries have brought on
	watches    atomic.Int64 // of queries, open now
	behind     atomic.Int64 // those that read a changelog by themselves
	allForms   formsCheck
	restarts   atomic.Int64 // of tasks after failures
	dropped    atomic.Int64 // tasks that had to end without a commit
	silences   atomic.Int64 // see kafkaio.MemberConfig.Silent
	fetchRests atomic.Int64 // see kafkaio.MemberConfig.Rested
	moves      atomic.Int64 // of tasks between workers
	watched    atomic.Int64 // other instances that answer: see failover.go
	failovers  atomic.Int64 // those that have died
	snapshots  snapshots
	throttle   throttle
	dropLog    *dropLog
	times      *task.StepTimes
	keys       keyChecks
	fromJava   takeover.Meter
	replays    *replays
	told       atomic.Pointer[assign.Assignment] // the last one
	reassigned chan struct{}                     // capacity 1: told has changed
	served     sync.Map                          // assign.TaskID: *Part
	sharing    sharing
	began      time.Time
	watermarks atomic.Pointer[[]WatermarkProgress]
	wantsRound chan struct{} // capacity 1: a task has begun to wait for watermarks
	paused     atomic.Bool
	stall      atomic.Pointer[Stall]
	standbys   *standby.Manager
	registries registries

	fingerprint int64 // of the stored fields: see checkLostLayout

	// Set by the control goroutine before joined is closed.
	cluster   kafkaio.Cluster
	stores    taskstore.Env
	topics    atomic.Pointer[topics.Set] // replaced by the watcher later, under mu
	layout    *layout.Layout             // as the cluster has it, if it has one; the watcher's later
	witnesses readWitnesses
	// layoutUnread says why the cluster may have a layout, with a past that writing a new one would lose.
	layoutUnread error
	fields       map[string][]plan.EncodingDescription // for the layout: see checkFields
	globals      globalTables
	member       kafkaio.Member
	workers      []*worker
	// transactions is the prefix of the workers' transactional ids: see exactly.go.
	transactions string
	txnTimeout   atomic.Int64 // in ns, of the lanes that are opened next: see exactly_timeout.go
	awake        atomic.Int64 // ns that the process has run, in coarse steps; only under exactly-once
	joined       chan struct{}
	unsure       chan struct{} // capacity 1: the watcher is to look at the topics now

	mu      sync.Mutex // a worker's mutex may be taken under it
	slots   map[assign.TaskID]*slot
	owners  map[kafkaio.Partition]*slot
	dormant map[assign.TaskID]int64         // positions of states that lie on disk: see assign.Copy
	ended   map[assign.TaskID]chan struct{} // closed when the stores of the task's last slot are
	starts  starts
	taken   taken
	seeks   []*slot             // whose inputs are to be fetched from where they stand
	poke    context.CancelFunc  // makes the fetch loop look at seeks
	unknown []kafkaio.Partition // that the group gave before the watcher knew of them
	inGroup bool
	closing bool
	away    bool
	err     error
}

// Start runs a plan and returns at once: a broker that is away is waited for. The
// end of ctx closes the App as Close does, within Config.CloseTimeout. The errors
// are those of the configuration and of the data directory, [ErrInUse] among them.
func Start(ctx context.Context, p *plan.Plan, cfg Config) (*App, error) {
	cfg = cfg.withDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}
	log := cfg.Log.With("app", p.App)
	mem := newMemory(&cfg)
	a := &App{
		plan: p, cfg: cfg, log: log,
		life:     newLifecycle(cfg.Listener),
		closeReq: make(chan struct{}),
		failed:   make(chan struct{}),
		leaving:  make(chan struct{}),
		done:     make(chan struct{}),
		joined:   make(chan struct{}),
		unsure:   make(chan struct{}, 1),
		openings: make(chan struct{}, mem.openings),
		restores: make(chan struct{}, cfg.Restorers),
		firsts:   newFirstCommits(),
		pressure: newPressure(),
		memory:   mem,
		slots:    map[assign.TaskID]*slot{}, owners: map[kafkaio.Partition]*slot{}, ended: map[assign.TaskID]chan struct{}{},
		dormant:     map[assign.TaskID]int64{},
		dropLog:     newDropLog(p),
		fingerprint: fieldsFingerprint(p),
		times:       task.NewStepTimes(p, sinceNow()),
		replays:     newReplays(),
		began:       time.Now(),
		wantsRound:  make(chan struct{}, 1),
		sharing:     sharing{allowed: mayShare(p, &cfg)},
		reassigned:  make(chan struct{}, 1),
		starts:      starts{of: map[kafkaio.Partition]start{}, found: make(chan struct{})},
	}
	a.globals.app = a
	var err error
	if a.dir, err = taskstore.OpenDir(cfg.Stores.Dir(), p.App); err != nil {
		return nil, err
	}
	a.transactions = transactions(p.App, a.instance())
	lc := cfg.Link
	lc.Group, lc.OnAway, lc.Log = p.App, a.onAway, log
	lc.OnThrottle = func(d time.Duration) { a.throttle.note(log, d) }
	lc.Transactions, lc.TransactionTimeout = cfg.Guarantee == ExactlyOnce, transactionTimeout(p, &cfg.Policies, cfg.SessionTimeout)
	if lc.Transactions {
		a.txnTimeout.Store(int64(lc.TransactionTimeout))
		warnOfLongCalls(log, p, &cfg.Policies, lc.TransactionTimeout)
	}
	if a.cluster, err = cfg.Connect(lc); err != nil {
		return nil, errors.Join(withoutTransactions(err), a.dir.Close())
	}
	a.stores = taskstore.Env{
		Plan: p, Cluster: a.cluster, Topics: a.topics.Load, Log: log, Dir: a.dir, Backend: cfg.Stores, Options: cfg.StoreOptions,
		FlushBytes: cfg.BaseLagBytes, FlushInterval: cfg.BaseLagTime, CheckFormat: a.changedStore,
	}
	a.hard, a.stopHard = context.WithCancelCause(context.Background())
	a.standbys = a.newStandbys()
	a.wg.Go(a.life.run)
	go a.control(ctx)
	return a, nil
}

// Err is the error that the App failed with, nil if it runs or was closed.
func (a *App) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Done is closed when the App is closed or failed and holds nothing any more.
func (a *App) Done() <-chan struct{} { return a.done }

// State is what the App is doing.
func (a *App) State() State { return a.life.get() }

// Close commits what is processed, releases the tasks, leaves the group unless
// Config.Stay is set, and waits for the end. When ctx ends before, the rest is
// dropped: it is processed again by who takes the tasks over; the error is then
// that of ctx. The error of an App that has failed is that of Err. A second call
// waits as well.
func (a *App) Close(ctx context.Context) error {
	a.reqOnce.Do(func() { close(a.closeReq) })
	select {
	case <-a.done:
		return a.Err()
	case <-ctx.Done():
	}
	a.stopHard(errClosing)
	grace := time.NewTimer(2 * time.Second)
	defer grace.Stop()
	select {
	case <-a.done:
	case <-grace.C:
		return fmt.Errorf("close %s: user code does not return: %w", a.plan.App, ctx.Err())
	}
	return errors.Join(fmt.Errorf("close %s: %w", a.plan.App, ctx.Err()), a.Err())
}

// ErrInUse reports that another process is using the same data directory.
var ErrInUse = taskstore.ErrInUse

var errClosing = errors.New("the application is closed")

// fail ends the App with an error. The first one counts.
func (a *App) fail(err error) {
	if kafkaio.UnknownTopic(err) && a.hard.Err() == nil { // callers must not wait for a broker
		a.wg.Go(func() { a.failNow(a.explain(a.hard, err)) })
		return
	}
	a.failNow(err)
}

// Fail ends the App with the failure of something that runs beside it.
func (a *App) Fail(err error) { a.failNow(err) }

func (a *App) failNow(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil || a.hard.Err() != nil {
		return
	}
	a.err = err
	close(a.failed)
}

// control is the life of the App, from the first connection to the last release.
func (a *App) control(ctx context.Context) {
	up, stopUp := context.WithCancel(a.hard)
	watched := make(chan struct{})
	go func() { // ends the connecting when the App is closed during it
		defer close(watched)
		select {
		case <-a.closeReq:
		case <-ctx.Done():
		case <-a.failed:
		case <-up.Done():
			return
		}
		stopUp()
	}()
	err := a.connect(up)
	if err == nil {
		a.log.Debug("started", "cluster", a.stores.ClusterID, "workers", len(a.workers), "instance", a.instance())
	} else if up.Err() == nil {
		a.fail(err)
	}
	fetching, stopFetch := context.WithCancel(a.hard)
	var fetchers sync.WaitGroup
	if a.member != nil {
		fetchers.Go(func() { a.fetch(fetching) })
		fetchers.Go(func() { a.probe(fetching) })
		fetchers.Go(func() { a.watch(fetching) })
		fetchers.Go(func() { a.trackWatermarks(fetching) })
		fetchers.Go(func() { a.watchHosts(fetching) })
		fetchers.Go(func() { a.watchStalls(fetching) })
	}
	select {
	case <-a.closeReq:
	case <-a.failed:
	case <-a.hard.Done():
	case <-ctx.Done():
		t := time.AfterFunc(a.cfg.CloseTimeout, func() { a.stopHard(errClosing) })
		defer t.Stop()
	}
	close(a.leaving)
	stopUp()
	<-watched
	stopFetch()
	a.standbys.Stop()
	a.mu.Lock()
	a.closing = true
	a.mu.Unlock()
	a.refresh()
	fetchers.Wait()
	a.shutDown()
}

// shutDown ends what connect has begun, in good order unless the App has failed.
func (a *App) shutDown() {
	a.release(a.Err() != nil)
	a.abortTransactions()
	if a.member != nil {
		ctx := a.hard
		if a.Err() != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(a.hard, 5*time.Second)
			defer cancel()
		}
		if err := a.member.Leave(ctx, a.cfg.Stay); err != nil && a.hard.Err() == nil {
			a.log.Warn("the group was not left: its other members wait for the session to end", "err", err)
		}
	}
	a.stopHard(errClosing)
	a.closeLanes()
	a.cluster.Close()
	a.refreshEnd()
	a.life.end()
	a.wg.Wait()
	a.dropLog.tell(a.log, time.Now())
	a.abandon()
	a.globals.close()
	a.registries.close()
	if a.Err() == nil {
		a.dir.ResetStarts()
	}
	if err := a.dir.Close(); err != nil {
		a.log.Warn("release the data directory", "err", err)
	}
	close(a.done)
}

// release ends all tasks, with a commit or, after a failure, without, and waits
// until they are released and their stores closed.
func (a *App) release(drop bool) {
	stop := context.AfterFunc(a.hard, a.closeLanes)
	defer stop()
	if drop {
		a.closeLanes()
	}
	a.mu.Lock()
	var all []*slot
	for _, s := range a.tasks() {
		all = append(all, s)
		a.end(s, drop)
	}
	a.mu.Unlock()
	for _, s := range all {
		select {
		case <-s.closed:
		case <-a.hard.Done():
			return
		case <-a.failedUnless(drop):
			a.release(true)
			return
		}
	}
}

// closeLanes makes workers go on that wait for room in their lanes.
func (a *App) closeLanes() {
	for _, w := range a.workers {
		w.closeLane()
	}
}

// failedUnless is the channel of a failure that is still to be noticed.
func (a *App) failedUnless(noticed bool) <-chan struct{} {
	if noticed {
		return nil
	}
	return a.failed
}

// abandon closes the stores of tasks that their workers did not get to release.
// No worker runs any more.
func (a *App) abandon() {
	a.mu.Lock()
	left := a.tasks()
	a.mu.Unlock()
	for _, s := range left {
		if !isClosed(s.closed) {
			s.discarded = true
			a.closeSlot(s)
		}
	}
}

// onAway follows the reach of the brokers; each change is told once.
func (a *App) onAway(cause error) {
	a.mu.Lock()
	changed := a.away != (cause != nil)
	a.away = cause != nil
	a.mu.Unlock()
	switch {
	case !changed:
	case cause != nil:
		a.log.Warn("no broker can be reached: waiting for one", "brokers", a.cfg.Link.Brokers, "cause", cause)
	default:
		a.log.Info("the broker is back")
	}
	a.refresh()
}

// refresh brings the state up to date.
func (a *App) refresh() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.life.set(a.stateNow())
}

func (a *App) stateNow() State {
	switch {
	case a.closing:
		return Closing
	case a.away:
		return WaitingForBroker
	case a.member == nil:
		return Created
	case !a.inGroup:
		return Rebalancing
	}
	for _, s := range a.slots {
		if s.phase != running {
			return Rebalancing
		}
	}
	return Running
}

func (a *App) refreshEnd() {
	if a.Err() != nil {
		a.log.Error("the application has failed", "err", a.Err())
		a.life.set(Failed)
		return
	}
	a.life.set(Closed)
}
