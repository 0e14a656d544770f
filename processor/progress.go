// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/processor/observe"
)

// A State is the phase of an App's life cycle.
type State int32

// The states of an App.
const (
	Created          = State(engine.Created)          // not connected yet
	WaitingForBroker = State(engine.WaitingForBroker) // no broker is reachable
	Rebalancing      = State(engine.Rebalancing)      // joining the group or restoring stores; some tasks may run
	Running          = State(engine.Running)          // all tasks of this instance run
	Closing          = State(engine.Closing)          // committing and leaving the group
	Closed           = State(engine.Closed)           // closed on request
	Failed           = State(engine.Failed)           // stopped by an error, see [App.Err]
)

// String returns the state in lower-case words.
func (s State) String() string { return engine.State(s).String() }

// A TaskID identifies a task by its fields Sub, the name of the sub-topology, and Partition.
type TaskID = observe.TaskID

// Progress is a snapshot of one instance: its state, counters and tasks. [App.Collector] exports it as metrics.
type Progress struct {
	State     State
	Guarantee Guarantee

	Records int64 // records processed by the currently assigned tasks
	Commits int64 // successful commits of all workers
	// CommitTime is the total duration of those commits. Tasks keep running during a commit.
	CommitTime time.Duration
	Restarts   int64 // restarts of tasks after failures
	// Silences counts how often the instance stopped writing because it had not heard from its group for a session
	// timeout, as after a pause of the process or while the brokers were unreachable.
	Silences   int64
	FetchRests int64 // pauses of up to 100 ms between fetches, which let a steady flow form larger batches
	Moves      int64 // moves of a task to another worker of this instance, when the load falls or rises
	Workers    int   // workers that have tasks
	// Watched is the number of other instances that this one monitors, to detect a crash before the session timeout.
	// Failovers counts the crashes that it has detected.
	Watched, Failovers int64
	RegistryFailures   int64 // requests to a schema registry that got no response
	Dropped            int64 // tasks that ended without a commit because the group had reassigned them
	Misplaced          int64 // source topics in which a record was not in the partition of its key

	Stall     *Stall // nil unless tasks have input and commit nothing
	Memory    MemoryUse
	Queries   QueryUse
	Snapshots SnapshotUse
	TakeOver  TakeOverProgress

	Tasks      []TaskProgress      // the active tasks, ordered by id
	Standbys   []StandbyProgress   // the standby replicas on this instance
	Globals    []InputProgress     // the partitions of global tables, which commit no offsets
	Watermarks []WatermarkProgress // the ordered repartition topics whose records wait on this instance
	Steps      []StepTime          // the time spent in each operator on this instance
}

// Lag returns the sum of the lags of all inputs of all tasks.
func (p Progress) Lag() int64 {
	var lag int64
	for _, t := range p.Tasks {
		for _, in := range t.Inputs {
			lag += in.Lag()
		}
	}
	return lag
}

// TaskProgress is a snapshot of an active task. Its counters start when the task is assigned, and its maps are
// read-only.
type TaskProgress struct {
	ID      TaskID
	Running bool  // false while the task starts or restores its stores
	Records int64 // records processed
	Inputs  []InputProgress

	Restored, ToRestore int64         // changelog offsets that the restore has read, and has to read in total
	RestoreLeft         time.Duration // estimated remaining time of the restore; 0 if it is over or unknown

	StreamTime int64 // the highest timestamp seen, in ms since the Unix epoch; negative before the first record
	// Watermarks has the event time, in ms since the Unix epoch, of each operator that closes windows or holds results
	// back. While the task's partition gets no records, an operator's time advances only when its results are due.
	Watermarks map[string]int64
	Dropped    map[Drop]int64         // dropped records, by operator and reason
	LateTaken  map[string]int64       // late records that were routed to a Late stream, by operator
	Retries    map[string]RetryCounts // by operator, for those with [Policy.RetryLater]
	Calls      []CallUse              // one element per asynchronous or parallel operator

	StateDirty  int64 // bytes of memory for uncommitted state, as of the last commit
	StateCached int64 // bytes of memory for cached state, as of the last commit
	StateDisk   int64 // bytes of the stores on disk, measured every 30 s
	StateMisses CacheMisses
	// SpilledBuffers is the number of Suppress and EmitEvery buffers whose index no longer fits in memory.
	SpilledBuffers int64
	// Portions is positive while the task emits a large set of results in chunks, during which its input waits. It
	// counts the chunks emitted so far.
	Portions int64
}

// InputProgress has the offsets of one input partition. Each is the offset of the next record.
type InputProgress struct {
	Topic     string
	Partition int32
	Position  int64 // the next record to process; -1 if unknown
	Committed int64 // -1 if nothing is committed
	End       int64 // the high watermark as of the last fetch; -1 if unknown
}

// Lag returns the number of offsets that are not processed yet, or 0 if it is unknown.
func (p InputProgress) Lag() int64 { return engine.InputProgress(p).Lag() }

// StandbyProgress is a snapshot of a standby replica: a copy of the state of a task that another instance runs.
type StandbyProgress struct {
	ID     TaskID
	WarmUp bool // the task will move here once the replica has caught up
	// Position and End are the offsets read and the end offsets, summed over the task's changelogs; -1 if unknown.
	Position, End int64
}

// Lag returns the number of changelog offsets that are not read yet, or 0 if it is unknown.
func (p StandbyProgress) Lag() int64 { return engine.StandbyProgress(p).Lag() }

// WatermarkProgress is the watermark of a repartition topic whose records are processed in event-time order.
type WatermarkProgress struct {
	Topic string
	// Time is the event time, in ms since the Unix epoch, reached by all tasks that write the topic and still have
	// input to process. It is negative if one of the writing tasks has not started.
	Time    int64
	HeldBy  string        // the input partition that is furthest behind, such as "orders-3"
	Stalled time.Duration // how long the watermark has not advanced
}

// A Drop identifies where records were dropped, and why.
type Drop struct {
	Node   string // the operator: its kind, name and file:line
	Reason string
}

// Failed reports whether the records failed and an error policy skipped them.
func (d Drop) Failed() bool { return task.Drop(d).Failed() }

// RetryCounts are the counters of an operator with [Policy.RetryLater] in one task.
type RetryCounts struct {
	Waiting   int64 // records that have failed, or are queued behind a failed record of their key
	Postponed int64 // failures after which a record was stored for a retry
}

// CallUse has the counters of an operator such as MapValuesAsync in one task.
type CallUse struct {
	Step    string        // the operator: its kind, name and file:line
	Running int64         // calls in flight
	Records int64         // records whose calls have ended
	Retries int64         // attempts after the first
	Time    time.Duration // total for all Records, including the waits between attempts
}

// StepTime is the time spent in an operator, excluding its downstream operators. It is estimated from a sample.
type StepTime struct {
	Step    string // the operator: its kind, name and file:line
	Records int64
	Time    time.Duration // total for all Records
}

// CacheMisses counts the key lookups that missed the stores' caches, as of the last commit. Each field counts one way
// in which a miss was resolved. Scans and queries are not counted. The backing store is the database behind the caches.
type CacheMisses struct {
	Filtered int64 // a filter proved that the row does not exist
	Batched  int64 // the key was prefetched from the backing store, together with others
	Single   int64 // the backing store was read for this key alone
	Packed   int64 // an encoded copy of the rows in memory had the key
	Long     int64 // the key has too many rows to cache, so some were read by a scan
}

// MemoryUse is the use of Config.MemoryLimit, in bytes.
type MemoryUse struct {
	Limit       int64
	Uncommitted int64 // state that is not yet committed or not yet written to the backing store
	Lagging     int64 // the part of Uncommitted that is committed and waits for the backing store
	Cached      int64 // cached state
	Queued      int64 // records that are fetched and not yet processed
	// WaitingOnDisk is the size of the repartitioned records that wait in temporary files. Limit does not include it.
	WaitingOnDisk int64
	// Stops counts how often backpressure paused processing until a commit had freed memory.
	Stops int64
}

// QueryUse is the load that interactive queries put on an instance.
type QueryUse struct {
	Scans   int           // open scans
	Oldest  time.Duration // the age of the oldest open scan
	Commits int64         // early commits that queries have triggered
	// Watches is the number of open watches. WatchesBehind is how many of them lag so far that they need a changelog
	// reader of their own.
	Watches, WatchesBehind int64
}

// SnapshotUse counts the tasks, and the bytes of their files, that snapshots have copied from an instance.
type SnapshotUse struct{ Tasks, Bytes int64 }

// TakeOverProgress is the status of the migration from a Kafka Streams application.
type TakeOverProgress struct {
	Phase   string // "waiting", "checking", "adopting" or "done"; "" if there is nothing to migrate
	Records int64  // records read in order to check or copy them
}

// A Stall is a period in which tasks have input and commit nothing.
type Stall struct {
	Tasks int       // the number of stalled tasks
	Task  TaskID    // the task most likely to have caused the stall
	Since time.Time // when that task stalled
	Cause string    // what that task is waiting for

	summary string
}

// String describes the stall in one line.
func (s *Stall) String() string { return s.summary }
