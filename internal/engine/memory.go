// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// DefaultMemoryLimit is the Config.MemoryLimit of who sets none, in bytes.
const DefaultMemoryLimit = 512 << 20

// The limit is shared out: three quarters are the stores' budget (half of it for layers
// and caches, half for the backend), an eighth is for what is fetched and not processed,
// a sixteenth for what is on its way to the brokers, a sixteenth for what one fetch
// brings. Tasks that are restored have no queues yet: what they read, two pieces each, has
// that share.
const (
	leastQueue  = 32 << 10
	leastFlight = 256 << 10
	mostFlight  = 32 << 20
	leastRead   = 256 << 10
)

// FetchBytes is how much may be fetched at once for a memory limit, of all partitions and
// of one, in bytes: as it comes, compressed perhaps. Where it grows too much when it is
// decoded, less is fetched: see kafkaio.MemberConfig.FetchMemory.
func FetchBytes(limit int64) (all, partition int32) {
	if limit == 0 {
		limit = DefaultMemoryLimit
	}
	all = int32(min(max(limit/32, 1<<20), 16<<20))
	return all, int32(min(max(limit/512, 64<<10), 1<<20))
}

// flightBytes is the part of a memory limit for records on their way to the brokers, in
// bytes.
func flightBytes(limit int64) int64 {
	return min(max(limit/16, leastFlight), mostFlight)
}

// memory holds the tasks of an App within its limit: they commit early when layers
// take much of it, and stop taking records when they take all. What is committed
// makes room, so a broker that is away stops them sooner or later.
type memory struct {
	limit  int64
	own    bool // the budget is the App's own
	budget *state.Budget

	openings    int   // tasks that are opened at a time
	openingRead int64 // a piece that one of them reads

	hops atomic.Pointer[order.Space] // part of the queues' share; nil until the topics are known

	queued atomic.Int64 // bytes fetched and not processed
	waited atomic.Bool  // a worker waits for room
	stops  atomic.Int64 // how often one had to
	told   lastTime     // when the log was told of it

	overrun lastTime // when the log was told that the queues hold too much
	trimmed lastTime // when the workers were asked to trim their stores
}

// newMemory makes the budget.
func newMemory(cfg *Config) *memory {
	m := &memory{limit: cfg.MemoryLimit, budget: cfg.StoreOptions.Budget}
	def(&cfg.Link.MaxInFlight, flightBytes(m.limit))
	pieces := m.queueShare() / 2
	def(&cfg.Link.ReadMemory, max(pieces/int64(cfg.Restorers), leastRead))
	m.openings = max(cfg.Restorers, int(min(pieces/shortRead, mostOpenings)))
	m.openingRead = max(pieces/int64(m.openings), leastRead)
	if m.budget == nil {
		m.budget = state.NewBudget(m.limit / 4 * 3)
		cfg.StoreOptions.Budget = m.budget
		m.own = true
	}
	return m
}

// shareOut gives the backend its parts of the budget, once it is known how many tasks
// there are, all of which may come here.
func (a *App) shareOut() {
	if b, ok := a.cfg.Stores.(state.Budgeted); ok && a.memory.own {
		b.UseBudget(a.memory.budget, max(1, a.tasksOf(func(s *plan.Sub) bool { return len(s.Stores) > 0 })))
	}
}

// tasksOf counts the tasks of some sub-topologies, on all instances.
func (a *App) tasksOf(some func(*plan.Sub) bool) int {
	tasks := 0
	for _, s := range a.plan.Subs {
		n, known := int32(0), a.topics.Load()
		for _, topic := range s.Topics(known.Matches) {
			n = max(n, known.Topics[topic].Partitions)
		}
		if some(s) {
			tasks += int(n)
		}
	}
	return tasks
}

// full tells whether processing must stop. Who is told so is woken when there may be
// room: what it waits for is noted before the last look.
func (m *memory) full() bool {
	if !m.budget.Full() {
		return false
	}
	first := !m.waited.Swap(true)
	if !m.budget.Full() {
		return false
	}
	if first {
		m.stops.Add(1)
	}
	return true
}

// toldEvery is the time between two lines of the log about memory that is full.
const toldEvery = time.Minute

// A lastTime is when one of several goroutines has done something last, in ns since the Unix epoch.
type lastTime struct{ at atomic.Int64 }

// due reports whether the caller is to do it again at now.
func (t *lastTime) due(now time.Time, every time.Duration) bool {
	last := t.at.Load()
	since := now.UnixNano() - last
	return (since >= int64(every) || since < -int64(every)) && t.at.CompareAndSwap(last, now.UnixNano()) // a clock may be set back
}

// wakeWaiting wakes the workers that wait for room.
func (a *App) wakeWaiting() {
	if !a.memory.waited.Load() || a.memory.budget.Full() || !a.memory.waited.Swap(false) {
		return
	}
	for _, w := range a.workers {
		signal(w.wake)
	}
}

// queueShare is the part of the limit for what is fetched and not processed.
func (m *memory) queueShare() int64 { return m.limit / 8 }

// queueRoom is what all queues together have left of their share. A quarter of it is for the batch that each fetch brings anyway.
func (m *memory) queueRoom() int64 {
	waiting, _ := m.inHops()
	return m.queueShare()/4*3 - m.queued.Load() - min(waiting, m.queueShare()/2)
}

// inHops returns the bytes of the records that wait for their turn.
func (m *memory) inHops() (memory, disk int64) {
	if space := m.hops.Load(); space != nil {
		return space.Used()
	}
	return 0, 0
}

// warnOfLargeBatches is called when b has been queued. Each input needs a whole batch to go on, so no limit bounds their sum.
func (a *App) warnOfLargeBatches(b kafkaio.Batch) {
	m := a.memory
	if queued := m.queued.Load(); queued > m.limit/2 && m.overrun.due(time.Now(), toldEvery) {
		a.log.Warn("fetched records take more than half of the memory limit, since each partition's batch is decompressed whole: have producers write smaller batches, or allow for the memory",
			"limit", m.limit, "queued", queued, "topic", b.Partition.Topic, "partition", b.Partition.Num, "fetched", b.Bytes)
	}
}

// queueBytes is how much may be fetched and not processed of each of a task's inputs before it is held. Up to
// sharingInputs share what the configuration says. All stay within half of the task's share of the limit if all
// tasks were here. The other half is for the last fetch.
func (a *App) queueBytes(inputs int) int64 {
	tasks := a.tasksOf(func(*plan.Sub) bool { return true })
	share := a.memory.queueShare() / int64(max(tasks, 1))
	return min(a.cfg.QueueBytes/int64(min(inputs, sharingInputs)), max(share, leastQueue)/2/int64(inputs))
}

// With more than sharingInputs, each would get too little for a round trip to the broker.
const sharingInputs = 4

// partitionMemory is what one fetch may bring of a partition: as much as the queue of
// any input takes.
func (a *App) partitionMemory() int64 {
	most := 1
	for _, s := range a.plan.Subs {
		most = max(most, len(s.Topics(a.topics.Load().Matches)))
	}
	return a.queueBytes(most)
}

// shouldCommitEarly tells whether the stores of all tasks together ask for a commit, and this
// worker's have a part in it.
func (w *worker) shouldCommitEarly() bool {
	b := w.app.memory.budget
	return b.CommitSoon() && w.dirty >= b.Layers()/8/w.app.workersInUse()
}

// overMemoryLimit tells whether the worker must wait for room.
func (w *worker) overMemoryLimit(now time.Time) bool {
	m := w.app.memory
	if !m.full() {
		return false
	}
	if m.told.due(now, toldEvery) {
		dirty, _ := m.budget.Used()
		w.app.log.Warn("the memory limit is reached: records wait until what is processed is committed",
			"limit", m.limit, "uncommitted", dirty)
	}
	return true
}

// trimEvery is the least time between two passes over all stores.
const trimEvery = 100 * time.Millisecond

// trimCaches has all workers trim their stores if the budget is crowded. An idle store does not notice that others grow.
func (a *App) trimCaches(now time.Time) {
	if !a.memory.budget.Crowded() || !a.memory.trimmed.due(now, trimEvery) {
		return
	}
	for _, w := range a.workers {
		if !w.trimming.Swap(true) {
			w.do(w.trim)
		}
	}
}

func (w *worker) trim() {
	w.trimming.Store(false)
	for _, s := range w.slots {
		s.stores.Trim()
		s.noteStateBytes()
	}
}

// noteStateBytes publishes the memory of a task's stores.
func (s *slot) noteStateBytes() {
	dirty, cached := s.task.StateBytes()
	s.stateDirty.Store(dirty)
	s.stateCached.Store(cached)
}

// noteSpills counts the buffers of a task that have spilled, and logs those that have changed since the last commit.
func (a *App) noteSpills(s *slot) {
	n := int64(0)
	for _, o := range s.stores.All {
		b, ok := o.Core.(plan.Buffer)
		was := o.Spilled
		switch o.Spilled = ok && b.Spilled(); {
		case o.Spilled && !was:
			a.log.Warn("the order of a buffer has outgrown its memory and moves to the store, which is slower: a higher MemoryLimit avoids that",
				"task", s.id, "store", o.Name(), "limit", a.memory.limit)
		case was && !o.Spilled:
			a.log.Info("the order of a buffer is in memory again", "task", s.id, "store", o.Name())
		}
		if o.Spilled {
			n++
		}
	}
	s.spilled.Store(n)
}

// misses is the sum of the [state.Misses] of a task's stores. The worker writes it at each commit.
type misses struct{ filtered, batched, single, packed, long atomic.Int64 }

func (m *misses) note(stores []*taskstore.Store) {
	var sum state.Misses
	for _, o := range stores {
		n := o.Core.Misses()
		sum.Filtered += n.Filtered
		sum.Batched += n.Batched
		sum.Single += n.Single
		sum.Packed += n.Packed
		sum.Long += n.Long
	}
	m.filtered.Store(sum.Filtered)
	m.batched.Store(sum.Batched)
	m.single.Store(sum.Single)
	m.packed.Store(sum.Packed)
	m.long.Store(sum.Long)
}

func (m *misses) load() state.Misses {
	return state.Misses{Filtered: m.filtered.Load(), Batched: m.batched.Load(), Single: m.single.Load(), Packed: m.packed.Load(), Long: m.long.Load()}
}

// MemoryUse is what an App takes of its memory limit, in bytes.
type MemoryUse struct {
	Limit       int64
	Uncommitted int64 // of stores: not committed yet, or not in the base
	Lagging     int64 // the part of Uncommitted that is committed and waits for the bases
	Cached      int64 // of stores: kept to answer reads
	Queued      int64 // fetched and not processed
	// WaitingOnDisk is the records of repartition topics that wait for their turn in files. It does not count against Limit.
	WaitingOnDisk int64
	// Stops counts how often processing had to wait for a commit to make room.
	Stops int64
}

func (m *memory) use() MemoryUse {
	dirty, cached := m.budget.Used()
	waiting, onDisk := m.inHops()
	return MemoryUse{
		Limit: m.limit, Uncommitted: dirty, Lagging: m.budget.Lagging(), Cached: cached, Queued: m.queued.Load() + waiting, Stops: m.stops.Load(),
		WaitingOnDisk: onDisk,
	}
}
