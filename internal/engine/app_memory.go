// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// DefaultMemoryLimit is the default Config.MemoryLimit, in bytes.
const DefaultMemoryLimit = 512 << 20

// The memory limit is divided as follows:
//
//	3/4   the stores' budget: half for write buffers and caches, half for the backend
//	1/8   the queues of fetched, unprocessed records
//	1/16  records in flight to the brokers
//	1/16  the result of one fetch
//
// A task that is restoring its stores has no queues yet, so its changelog reads use the queues' share.
const (
	minQueueBytes    = 32 << 10
	minInFlightBytes = 256 << 10
	maxInFlightBytes = 32 << 20
	minReadBytes     = 256 << 10
)

// FetchBytes returns the fetch size limits for a memory limit: for all partitions together, and for one. They count
// bytes on the wire, which may be compressed. If batches grow too much when decoded, less is fetched: see
// kafkaio.MemberConfig.FetchMemory.
func FetchBytes(limit int64) (all, partition int32) {
	if limit == 0 {
		limit = DefaultMemoryLimit
	}
	all = int32(min(max(limit/32, 1<<20), 16<<20))
	return all, int32(min(max(limit/512, 64<<10), 1<<20))
}

// inFlightBytes returns the share of a memory limit for records in flight to the brokers.
func inFlightBytes(limit int64) int64 {
	return min(max(limit/16, minInFlightBytes), maxInFlightBytes)
}

// memory keeps an App within its memory limit. Tasks commit early when write buffers take much of the budget, and stop
// processing when they take all of it. Only commits free that memory, so tasks eventually stop while the brokers are
// unreachable.
type memory struct {
	*env
	limit  int64
	own    bool // the App created the budget itself
	budget *statestore.Budget

	openings    int   // how many tasks may open their stores at a time
	openingRead int64 // the size of one changelog read of such a task

	ordering atomic.Pointer[order.Space] // for sorting repartitioned records; nil until the topics are known

	queued  atomic.Int64 // bytes fetched and not yet processed
	waited  atomic.Bool  // a worker is waiting for memory
	stops   atomic.Int64 // how often a worker had to wait
	fullLog rateLimit    // for the warning that the budget is full

	overrunLog rateLimit // for the warning that the queues hold too much
	trimmed    rateLimit // for requests to trim the stores' caches
}

// newMemory divides the memory limit, and sets the fields of cfg that depend on it.
func newMemory(cfg *Config) *memory {
	m := &memory{limit: cfg.MemoryLimit, budget: cfg.StoreOptions.Budget}
	setDefault(&cfg.Link.MaxInFlight, inFlightBytes(m.limit))
	reads := m.queueShare() / 2
	setDefault(&cfg.Link.ReadMemory, max(reads/int64(cfg.Restorers), minReadBytes))
	m.openings = max(cfg.Restorers, int(min(reads/shortReadBytes, maxOpenings)))
	m.openingRead = max(reads/int64(m.openings), minReadBytes)
	if m.budget == nil {
		m.budget = statestore.NewBudget(m.limit / 4 * 3)
		cfg.StoreOptions.Budget = m.budget
		m.own = true
	}
	return m
}

// configureBackend gives the backend its share of the budget. It counts all tasks of the application, since all of them
// may be assigned here.
func (m *memory) configureBackend() {
	if b, ok := m.cfg.Stores.(statestore.Budgeted); ok && m.own {
		b.UseBudget(m.budget, max(1, m.countTasks(func(s *plan.Sub) bool { return len(s.Stores) > 0 })))
	}
}

// full reports whether processing must stop. If so, workerPool.wakeWaiting wakes the worker later. full checks the
// budget again after it has set m.waited, so that the wake-up cannot be missed.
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

// logInterval is the minimum time between repetitions of a warning about memory or watermarks.
const logInterval = time.Minute

// A rateLimit lets several goroutines do something at most once per interval. The field at is when that was last done,
// in ns since the Unix epoch.
type rateLimit struct{ at atomic.Int64 }

// due reports whether the caller may act now, and if so records that it does.
func (l *rateLimit) due(now time.Time, every time.Duration) bool {
	last := l.at.Load()
	since := now.UnixNano() - last
	return (since >= int64(every) || since < -int64(every)) && l.at.CompareAndSwap(last, now.UnixNano()) // the clock may be set back
}

// queueShare returns the share of the limit for fetched, unprocessed records.
func (m *memory) queueShare() int64 { return m.limit / 8 }

// queueCapacity returns how many more bytes all queues together may take. It reserves a quarter of their share for the
// one batch that every fetch returns regardless of limits.
func (m *memory) queueCapacity() int64 {
	waiting, _ := m.orderingBytes()
	return m.queueShare()/4*3 - m.queued.Load() - min(waiting, m.queueShare()/2)
}

// orderingBytes returns the size of the records that are buffered to restore event-time order.
func (m *memory) orderingBytes() (memory, disk int64) {
	if space := m.ordering.Load(); space != nil {
		return space.Used()
	}
	return 0, 0
}

// warnOfLargeBatches warns if the queues hold far more than their share, after b was queued. That cannot be prevented,
// because each input needs at least one whole batch to make progress.
func (m *memory) warnOfLargeBatches(b kafkaio.Batch) {
	if queued := m.queued.Load(); queued > m.limit/2 && m.overrunLog.due(time.Now(), logInterval) {
		m.log.Warn("fetched records take more than half of the memory limit, since each partition's batch is decompressed whole: have producers write smaller batches, or allow for the memory",
			"limit", m.limit, "queued", queued, "topic", b.Partition.Topic, "partition", b.Partition.Num, "fetched", b.Bytes)
	}
}

// queueBytes returns the size at which the queue of one input is full, given the task's number of inputs. The inputs
// divide Config.QueueBytes among themselves. Together they also stay within half of the task's part of queueShare,
// because one more fetch may arrive when they are full.
func (m *memory) queueBytes(inputs int) int64 {
	tasks := m.countTasks(func(*plan.Sub) bool { return true })
	share := m.queueShare() / int64(max(tasks, 1))
	return min(m.cfg.QueueBytes/int64(min(inputs, sharingInputs)), max(share, minQueueBytes)/2/int64(inputs))
}

// sharingInputs is the most parts into which Config.QueueBytes is divided. Smaller queues would run empty during a
// round trip to the broker.
const sharingInputs = 4

// partitionMemory returns how much one fetch may return for a partition: the size of the smallest queue.
func (m *memory) partitionMemory() int64 {
	most := 1
	for _, s := range m.plan.Subs {
		most = max(most, len(s.Topics(m.topics.Load().Matches)))
	}
	return m.queueBytes(most)
}

// shouldCommitEarly reports whether the memory budget needs a commit, and this worker's stores hold a significant part
// of the uncommitted state.
func (w *worker) shouldCommitEarly() bool {
	b := w.app.memory.budget
	return b.CommitSoon() && w.dirty >= b.Layers()/8/w.app.workers.inUse()
}

// overLimit reports whether a worker must wait for memory, and logs that.
func (m *memory) overLimit(now time.Time) bool {
	if !m.full() {
		return false
	}
	if m.fullLog.due(now, logInterval) {
		dirty, _ := m.budget.Used()
		m.log.Warn("the memory limit is reached: processing waits for a commit to free memory",
			"limit", m.limit, "uncommitted", dirty)
	}
	return true
}

// MemoryUse is an App's use of its memory limit, in bytes.
type MemoryUse struct {
	Limit       int64
	Uncommitted int64 // store writes that are uncommitted, or not yet in the backing store
	Lagging     int64 // the part of Uncommitted that is committed but not yet in the backing store
	Cached      int64 // the stores' read caches
	Queued      int64 // records fetched and not yet processed
	// WaitingOnDisk is the size of repartitioned records that are spilled to files until their turn in event-time
	// order. It does not count against Limit.
	WaitingOnDisk int64
	// Stops counts how often processing had to wait for a commit to free memory.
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

// spaceFor returns the memory limit and the spill directory for records that are buffered to restore event-time order.
func (m *memory) spaceFor(known *topics.Set) *order.Space {
	const minChunk, maxChunk = 2 << 10, 64 << 10
	queues := int64(1)
	for _, h := range m.plan.Hops {
		for _, w := range h.Writers {
			queues += int64(known.Tasks[w.Sub].Partitions) * int64(known.Topics[h.Topic].Partitions)
		}
	}
	share := m.queueShare() / 4 // the limit for chunks that can spill; each queue's first and last take another quarter
	chunk := uint(min(max(share/2/queues, minChunk), maxChunk))
	return &order.Space{Limit: share, Chunk: 1 << (bits.Len(chunk) - 1), Dir: m.dir.Path}
}

// combineBytes returns the memory for one sink, in one task, that aggregates records before their repartition topic.
// Such sinks leave few records to be sorted afterwards, so together they get as much memory as the sorting does.
func (m *memory) combineBytes(known *topics.Set) int64 {
	sinks := int64(0)
	for _, h := range m.plan.Hops {
		if h.Combined != nil {
			sinks += int64(known.Tasks[h.Writers[0].Sub].Partitions)
		}
	}
	return m.queueShare() / 4 / max(sinks, 1)
}
