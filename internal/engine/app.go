// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/standby"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
)

// An App is a running instance of a plan. Its methods may be called concurrently.
type App struct {
	env
	// Sources is used only by package query. It holds the state that all query handles of a store share.
	Sources sync.Map

	life     *lifecycle
	stopHard context.CancelCauseFunc // cancels env.hard, which stops everything without a commit
	closeReq chan struct{}           // closed to request a graceful close
	reqOnce  sync.Once
	joined   chan struct{} // closed once member and the workers are set
	failed   chan struct{} // closed at the first error
	leaving  chan struct{} // closed when the App begins to close or fails
	done     chan struct{} // closed last of all
	wg       sync.WaitGroup
	paused   atomic.Bool
	holds    atomic.Int32 // see App.Hold

	member     kafkaio.Member                    // set under mu by the control goroutine
	assignment atomic.Pointer[assign.Assignment] // the latest assignment

	// Tasks and their state.
	tasks    taskTable
	starter  taskStarter
	offsets  startOffsets
	formats  formatChecker
	standbys *standby.Manager
	globals  globalTables

	// Processing.
	sideEffects bool // an operator acts on the outside world
	fetcher     fetcher
	workers     workerPool
	txns        transactions
	memory      *memory
	keys        keyChecks

	// Topics and schemas.
	setup      topicSetup
	watcher    watcher
	registries registries
	fromJava   takeover.Meter

	// Background checks.
	prober      prober
	watermarker watermarker
	ender       *ender // nil: the input has no end
	failover    failover
	stalls      stallDetector

	// Queries and reporting.
	parts   partRegistry
	replays replays
	dropLog *dropLog
	times   *task.StepTimes
	traces  keytrace.Hub

	// mu guards the fields below, the task table, and the fields of other types that say so. A worker's mutex may be
	// taken while mu is held.
	mu          sync.Mutex
	inGroup     bool
	closing     bool
	unreachable bool // no broker is reachable
	err         error
}

// Start runs a plan and returns at once. If no broker is reachable, the App waits for one. When ctx ends, the App
// closes as with Close, within Config.CloseTimeout. Start itself fails only because of the configuration or the data
// directory, for example with [ErrInUse].
func Start(ctx context.Context, p *plan.Plan, cfg Config) (*App, error) {
	cfg = cfg.withDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}
	a := newApp(p, cfg)
	cfg, log := a.cfg, a.log // newApp has added the defaults that follow from the memory limit
	var err error
	if a.dir, err = taskstore.OpenDir(cfg.Stores.Dir(), p.App); err != nil {
		return nil, err
	}
	a.txns.prefix = transactionalIDPrefix(p.App, a.Instance())
	lc := cfg.Link
	lc.Group, lc.OnUnreachable, lc.Log = p.App, a.onReachability, log
	lc.OnThrottle = func(d time.Duration) { a.throttle.note(log, d) }
	lc.Transactions, lc.TransactionTimeout = cfg.Guarantee == ExactlyOnce, transactionTimeout(p, &cfg.Policies, cfg.SessionTimeout)
	if lc.Transactions {
		a.txns.timeout.Store(int64(lc.TransactionTimeout))
		warnOfLongCalls(log, p, &cfg.Policies, lc.TransactionTimeout)
	}
	if a.cluster, err = cfg.Connect(lc); err != nil {
		return nil, errors.Join(withoutTransactions(err), a.dir.Close())
	}
	a.stores = taskstore.Env{
		Plan: p, Cluster: a.cluster, Topics: a.topics.Load, Log: log, Dir: a.dir, Backend: cfg.Stores, Options: cfg.StoreOptions,
		FlushBytes: cfg.BaseLagBytes, FlushInterval: cfg.BaseLagTime, CheckFormat: a.formats.checkHeader,
	}
	a.hard, a.stopHard = context.WithCancelCause(context.Background())
	a.standbys = a.newStandbys()
	a.wg.Go(a.life.run)
	go a.control(ctx)
	return a, nil
}

// newApp wires up the parts of an App. It opens nothing.
func newApp(p *plan.Plan, cfg Config) *App {
	mem := newMemory(&cfg)
	a := &App{
		env: env{plan: p, cfg: cfg, log: cfg.Log.With("app", p.App), began: time.Now(), fingerprint: fieldsFingerprint(p)},

		life:     newLifecycle(cfg.Listener),
		closeReq: make(chan struct{}),
		joined:   make(chan struct{}),
		failed:   make(chan struct{}),
		leaving:  make(chan struct{}),
		done:     make(chan struct{}),
		memory:   mem,
		dropLog:  newDropLog(p),
		times:    task.NewStepTimes(p, sinceNow()),
	}
	e := &a.env
	mem.env = e
	if cfg.Paused {
		a.Pause()
	}
	a.tasks = taskTable{
		app: a, byID: map[assign.TaskID]*assignedTask{}, owners: map[kafkaio.Partition]*assignedTask{},
		dormant: map[assign.TaskID]int64{}, ended: map[assign.TaskID]chan struct{}{},
	}
	a.starter = taskStarter{
		app: a, openings: make(chan struct{}, mem.openings), restores: make(chan struct{}, cfg.Restorers),
		firstCommits: newFirstCommits(),
	}
	a.offsets = startOffsets{env: e, mu: &a.mu, known: map[kafkaio.Partition]startOffset{}, changed: make(chan struct{})}
	a.formats = formatChecker{env: e}
	a.globals = globalTables{app: a}
	a.sideEffects = slices.ContainsFunc(p.Subs, (*plan.Sub).HasSideEffects)
	a.fetcher = fetcher{app: a, backpressure: newBackpressure()}
	a.workers = workerPool{app: a, sharing: sharing{allowed: mayShare(p, &cfg)}}
	a.workers.sharing.pipeline, a.workers.sharing.pipelines = findPipelines(p)
	a.txns = transactions{app: a}
	a.keys = keyChecks{env: e}
	a.setup = topicSetup{env: e}
	a.watcher = watcher{app: a, wake: make(chan struct{}, 1), missing: map[string]int{}}
	a.prober = prober{app: a}
	a.watermarker = watermarker{app: a, wantsRound: make(chan struct{}, 1)}
	if cfg.End != nil {
		a.ender = newEnder(e)
	}
	a.failover = failover{app: a, reassigned: make(chan struct{}, 1)}
	a.stalls = stallDetector{app: a}
	a.parts = partRegistry{app: a}
	a.replays = replays{env: e, reading: make(chan struct{}, 1), done: map[string]bool{}}
	return a
}

// Err returns the error that the App failed with, or nil if it is running or was closed.
func (a *App) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Done returns a channel that is closed once the App has closed or failed and has released all its resources.
func (a *App) Done() <-chan struct{} { return a.done }

// State returns the App's current state.
func (a *App) State() State { return a.life.get() }

// Close commits the processed records, releases the tasks, leaves the group unless Config.Stay is set, and waits for
// the App to end. If ctx ends first, Close drops the uncommitted work, which the tasks' next owner repeats, and returns
// the error of ctx. If the App has failed, Close returns Err. A second call waits as well.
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

// fail ends the App with an error. Only the first error is kept.
func (a *App) fail(err error) {
	if kafkaio.UnknownTopic(err) && a.hard.Err() == nil { // explain contacts a broker, so it runs in the background
		a.wg.Go(func() { a.failNow(a.setup.explain(a.hard, err)) })
		return
	}
	a.failNow(err)
}

// Fail ends the App because a component that runs alongside it has failed.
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

// control runs the App's lifecycle, from the first connection to the release of the last resource.
func (a *App) control(ctx context.Context) {
	up, stopUp := context.WithCancel(a.hard)
	watched := make(chan struct{})
	go func() { // cancels connect if the App is closed meanwhile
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
		a.log.Debug("started", "cluster", a.stores.ClusterID, "workers", len(a.workers.all), "instance", a.Instance())
	} else if up.Err() == nil {
		a.fail(err)
	}
	fetching, stopFetch := context.WithCancel(a.hard)
	var fetchers sync.WaitGroup
	if a.member != nil {
		fetchers.Go(func() { a.fetcher.run(fetching) })
		fetchers.Go(func() { a.prober.run(fetching) })
		fetchers.Go(func() { a.watcher.run(fetching) })
		fetchers.Go(func() { a.watermarker.run(fetching) })
		fetchers.Go(func() { a.failover.run(fetching) })
		fetchers.Go(func() { a.stalls.run(fetching) })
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
	a.updateState()
	fetchers.Wait()
	a.shutDown()
}

// shutDown undoes connect, gracefully unless the App has failed.
func (a *App) shutDown() {
	a.tasks.releaseAll(a.Err() != nil)
	a.txns.abort()
	if a.member != nil {
		ctx := a.hard
		if a.Err() != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(a.hard, 5*time.Second)
			defer cancel()
		}
		if err := a.member.Leave(ctx, a.cfg.Stay); err != nil && a.hard.Err() == nil {
			a.log.Warn("leaving the group failed: the other members must wait for this one's session to expire", "err", err)
		}
	}
	a.stopHard(errClosing)
	a.workers.closeProducers()
	a.cluster.Close()
	a.setFinalState()
	a.life.end()
	a.wg.Wait()
	a.dropLog.flush(a.log, time.Now())
	a.tasks.abandon()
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

// onReachability logs when the brokers become unreachable or reachable again. cause is nil if any is reachable.
func (a *App) onReachability(cause error) {
	a.mu.Lock()
	changed := a.unreachable != (cause != nil)
	a.unreachable = cause != nil
	a.mu.Unlock()
	switch {
	case !changed:
	case cause != nil:
		a.log.Warn("no broker can be reached: waiting for one", "brokers", a.cfg.Link.Brokers, "cause", cause)
	default:
		a.log.Info("the broker is back")
	}
	a.updateState()
}

// updateState recomputes the State.
func (a *App) updateState() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.life.set(a.currentState())
}

func (a *App) currentState() State {
	switch {
	case a.closing:
		return Closing
	case a.unreachable:
		return WaitingForBroker
	case a.member == nil:
		return Created
	case !a.inGroup:
		return Rebalancing
	}
	for _, t := range a.tasks.byID {
		if t.phase != running {
			return Rebalancing
		}
	}
	return Running
}

func (a *App) setFinalState() {
	if a.Err() != nil {
		a.log.Error("the application has failed", "err", a.Err())
		a.life.set(Failed)
		return
	}
	a.life.set(Closed)
}
