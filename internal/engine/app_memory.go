// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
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
	minQueueBytes    = 32 << 10
	minInFlightBytes = 256 << 10
	maxInFlightBytes = 32 << 20
	minReadBytes     = 256 << 10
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

// inFlightBytes is the part of a memory limit for records on their way to the brokers, in
// bytes.
func inFlightBytes(limit int64) int64 {
	return min(max(limit/16, minInFlightBytes), maxInFlightBytes)
}

// memory holds the tasks of an App within its limit: they commit early when layers
// take much of it, and stop taking records when they take all. What is committed
// makes room, so a broker that is away stops them sooner or later.
type memory struct {
	*env
	limit  int64
	own    bool // the budget is the App's own
	budget *state.Budget

	openings    int   // tasks that are opened at a time
	openingRead int64 // a piece that one of them reads

	ordering atomic.Pointer[order.Space] // part of the queues' share; nil until the topics are known

	queued  atomic.Int64 // bytes fetched and not processed
	waited  atomic.Bool  // a worker waits for room
	stops   atomic.Int64 // how often one had to
	fullLog rateLimit    // when the log was told of it

	overrunLog rateLimit // when the log was told that the queues hold too much
	trimmed    rateLimit // when the workers were asked to trim their stores
}

// newMemory makes the budget.
func newMemory(cfg *Config) *memory {
	m := &memory{limit: cfg.MemoryLimit, budget: cfg.StoreOptions.Budget}
	setDefault(&cfg.Link.MaxInFlight, inFlightBytes(m.limit))
	pieces := m.queueShare() / 2
	setDefault(&cfg.Link.ReadMemory, max(pieces/int64(cfg.Restorers), minReadBytes))
	m.openings = max(cfg.Restorers, int(min(pieces/shortReadBytes, maxOpenings)))
	m.openingRead = max(pieces/int64(m.openings), minReadBytes)
	if m.budget == nil {
		m.budget = state.NewBudget(m.limit / 4 * 3)
		cfg.StoreOptions.Budget = m.budget
		m.own = true
	}
	return m
}

// configureBackend gives the backend its parts of the budget, once it is known how many tasks
// there are, all of which may come here.
func (m *memory) configureBackend() {
	if b, ok := m.cfg.Stores.(state.Budgeted); ok && m.own {
		b.UseBudget(m.budget, max(1, m.countTasks(func(s *plan.Sub) bool { return len(s.Stores) > 0 })))
	}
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

// logInterval is the time between two lines of the log about memory that is full.
const logInterval = time.Minute

// A rateLimit is when one of several goroutines has done something last, in ns since the Unix epoch.
type rateLimit struct{ at atomic.Int64 }

// due reports whether the caller is to do it again at now.
func (l *rateLimit) due(now time.Time, every time.Duration) bool {
	last := l.at.Load()
	since := now.UnixNano() - last
	return (since >= int64(every) || since < -int64(every)) && l.at.CompareAndSwap(last, now.UnixNano()) // a clock may be set back
}

// queueShare is the part of the limit for what is fetched and not processed.
func (m *memory) queueShare() int64 { return m.limit / 8 }

// queueCapacity is what all queues together have left of their share. A quarter of it is for the batch that each fetch brings anyway.
func (m *memory) queueCapacity() int64 {
	waiting, _ := m.orderingBytes()
	return m.queueShare()/4*3 - m.queued.Load() - min(waiting, m.queueShare()/2)
}

// orderingBytes returns the bytes of the records that wait for their turn.
func (m *memory) orderingBytes() (memory, disk int64) {
	if space := m.ordering.Load(); space != nil {
		return space.Used()
	}
	return 0, 0
}

// warnOfLargeBatches is called when b has been queued. Each input needs a whole batch to go on, so no limit bounds their sum.
func (m *memory) warnOfLargeBatches(b kafkaio.Batch) {
	if queued := m.queued.Load(); queued > m.limit/2 && m.overrunLog.due(time.Now(), logInterval) {
		m.log.Warn("fetched records take more than half of the memory limit, since each partition's batch is decompressed whole: have producers write smaller batches, or allow for the memory",
			"limit", m.limit, "queued", queued, "topic", b.Partition.Topic, "partition", b.Partition.Num, "fetched", b.Bytes)
	}
}

// queueBytes is how much may be fetched and not processed of each of a task's inputs before it is held. Up to
// sharingInputs share what the configuration says. All stay within half of the task's share of the limit if all
// tasks were here. The other half is for the last fetch.
func (m *memory) queueBytes(inputs int) int64 {
	tasks := m.countTasks(func(*plan.Sub) bool { return true })
	share := m.queueShare() / int64(max(tasks, 1))
	return min(m.cfg.QueueBytes/int64(min(inputs, sharingInputs)), max(share, minQueueBytes)/2/int64(inputs))
}

// With more than sharingInputs, each would get too little for a round trip to the broker.
const sharingInputs = 4

// partitionMemory is what one fetch may bring of a partition: as much as the queue of
// any input takes.
func (m *memory) partitionMemory() int64 {
	most := 1
	for _, s := range m.plan.Subs {
		most = max(most, len(s.Topics(m.topics.Load().Matches)))
	}
	return m.queueBytes(most)
}

// shouldCommitEarly tells whether the stores of all tasks together ask for a commit, and this
// worker's have a part in it.
func (w *worker) shouldCommitEarly() bool {
	b := w.app.memory.budget
	return b.CommitSoon() && w.dirty >= b.Layers()/8/w.app.workers.inUse()
}

// overLimit tells whether the worker must wait for room.
func (m *memory) overLimit(now time.Time) bool {
	if !m.full() {
		return false
	}
	if m.fullLog.due(now, logInterval) {
		dirty, _ := m.budget.Used()
		m.log.Warn("the memory limit is reached: records wait until what is processed is committed",
			"limit", m.limit, "uncommitted", dirty)
	}
	return true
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
	waiting, onDisk := m.orderingBytes()
	return MemoryUse{
		Limit: m.limit, Uncommitted: dirty, Lagging: m.budget.Lagging(), Cached: cached, Queued: m.queued.Load() + waiting, Stops: m.stops.Load(),
		WaitingOnDisk: onDisk,
	}
}
