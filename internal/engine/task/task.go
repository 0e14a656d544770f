// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Outputs opens the outputs of a task.
type Outputs interface {
	// Output returns the output for a topic. It is called once per sink and task.
	Output(topic string) plan.Output
}

// SinkOutputs are [Outputs] that write to brokers. Plain Outputs have one partition and reject no record.
type SinkOutputs interface {
	Outputs
	// Partitions is the number of partitions that a topic had at the start.
	Partitions(topic string) int32
	// OutputOf returns the output for a destination.
	OutputOf(Destination) plan.Output
}

// A Destination is the topic and partition that a sink writes to.
type Destination struct {
	Topic     string
	Partition int32 // AnyPartition: by key
	KeySuffix int   // see plan.Node
	// OnReject is called for a record that the broker rejects, which happens after the task has moved on. It may be
	// called on any goroutine. It returns a function for the owner to run on the task's goroutine, or an error that
	// ends the task.
	OnReject func(Rejected) (then func() error, _ error)
}

// AnyPartition is the Partition of a [Destination] whose records are partitioned by key.
const AnyPartition int32 = -1

// A Rejected is a record that the broker has rejected.
type Rejected struct {
	Partition assign.Partition
	Record    plan.Raw // without an offset
	TooNew    bool     // it was rejected because its timestamp is too far ahead
	Err       error    // the broker's error
}

// A Position is a place in a partition's log: the next offset, and the leader epoch
// of the record before it, -1 if unknown.
type Position struct {
	Offset int64
	Epoch  int32
}

// A Task runs the operators of a sub-topology on one partition. It starts no goroutine, reads no clock, and does no I/O
// except through its stores and outputs. Only one goroutine may use it at a time.
type Task struct {
	id              assign.TaskID
	cfg             Config
	stores          []statestore.Core // in the order of the plan
	byName          map[string]statestore.Core
	nodes           map[int32]*plan.Node
	entries         map[*plan.Node]any   // entry points of all nodes except sources
	outs            map[*plan.Node][]any // for each source, the entry points of its children
	inputs          []*input             // by rank, and then by topic
	live            []*input             // the inputs that records are currently taken from
	heads           heads                // heap over live, valid during a call of Run
	byTopic         map[string]*input
	hooks           []hook
	timed           []timed
	watermarks      []*operatorWatermark // not changed after New
	pauseHooks      []pauseHook
	drops           map[drop]*dropCount
	lastDrop        *dropCount             // saves the lookup: an inner join may drop most of its records
	dropped         int64                  // total of drops
	clocks          []*plan.Clock          // of operators, in graph order
	lateRouted      map[*plan.Node]int64   // late records sent to a late-record stream, by the operator that rejected them
	lateRoutedTotal int64                  // total of lateRouted
	times           map[string]*int64      // the observed times of operators, by name
	committedTimes  namedTimes             // the committed times of operators and stores
	resumed         bool                   // committedTimes was written by this engine
	fresh           bool                   // nothing was ever committed
	number          int64                  // number of the last commit that was begun
	deadLetters     map[string]plan.Output // outputs for dead-letter topics
	retries         []*retries             // for the operators that retry later; not changed after New
	keyChecks       []*keyCheck

	current      plan.Current
	at           plan.At    // the running node, as reported by the nodes
	watch        *stopwatch // nil: records are not timed
	src          int        // index of the source that is processing the current record
	now          int64      // the last wall-clock time that the owner has given
	activeAt     int64      // wall-clock time at which a record was last processed
	latest       int64      // the highest time that a record may have: see Config.MaxAhead
	idle         idlePeriod
	records      int64
	failure      error // the last failure that an error policy has skipped
	panics       panics
	building     bool
	wallPuncts   punctuations
	prefetchKeys [prefetchRecords][]byte // reused

	streams      []*streamClock              // the lowest stage first
	streamByNode map[*plan.Node]*streamClock // nil: there is only one
	stream       *streamClock                // for the current record or call
	unmoved      int64                       // takes the place of stream time for records that do not move it

	chunks emitChunks

	ordered bool // the task reads or writes ordered topics
	merge   merge
	cause   cause
	instant *plan.Instant
	trusted int64 // an instant later than this comes from a wrong clock

	retiming retiming

	queues  *orderingQueues // nil: the task has no concurrent operator
	held    int64           // see Hold
	sealing bool            // between BeginSeal and Seal
}

type hook struct {
	node *plan.Node
	run  func() error
}

type timed struct {
	node *plan.Node
	next func() int64
	run  func(now int64) error
	plan.Watermark
}

// A Drop identifies where and why records were dropped.
type Drop struct {
	Node   string // the operator: its kind, its name and its source location
	Reason string
}

// drop is a Drop with the node in place of its description, which is too costly to build for each dropped record.
type drop struct {
	node   *plan.Node
	reason string
}

// A dropCount is how many records were dropped in one place for one reason.
type dropCount struct {
	key        drop
	all        int64
	unreported int64    // the part of all since the last call of NewDrops
	lateness   Lateness // of the unreported records, if the reason is Late
}

// Config configures a task.
type Config struct {
	App       string // the application id
	Sub       *plan.Sub
	Partition int32
	// Matches are the topics of the sub-topology's patterns that have this partition.
	Matches plan.Matches
	// Backlogs maps each backlog topic to its original topic, which is read only after the backlog.
	Backlogs map[string]string
	// Stores are the sub-topology's stores, open and restored. The task does not close them.
	Stores []statestore.Core
	Out    Outputs
	// Start has the position of each input topic that has a committed offset.
	Start map[string]Origin
	// Now is the wall-clock time, in ms since the Unix epoch.
	Now int64

	// Keys returns the rule for checking the keys of a source in one of its topics, or nil for no check. Nil: no keys
	// are checked.
	Keys func(source *plan.Node, topic string) *KeyRule
	// Global returns a global store by name. Nil: there are none.
	Global func(name string) statestore.Core
	// EmitInterval is the value that EmitInterval of [plan.Env] returns.
	EmitInterval int64

	// ChunkRows is the number of due rows after which an operator stops, so that the owner can commit: see
	// [Task.Unfinished]. 0: operators never stop.
	ChunkRows int

	// MaxAhead is how far, in ms, the time of a record may be ahead of the wall clock. 0: no limit.
	MaxAhead int64
	// Retention returns the retention of the topics that the task writes. Nil: results of any age are written.
	Retention RetentionOf

	// Times collects the time that records take in each operator. Nil: no record is timed.
	Times *StepTimes
	// Trace is called for each record. Nil: no tracing.
	Trace Trace
	// Interceptors may change the records that are read and written.
	Interceptors []Interceptor
	// Retrying holds the callbacks for operators that retry later.
	Retrying Retrying

	// Policies are the application's error policies.
	Policies plan.Policies
	// Pause waits before a record is retried, and fails if the task is being stopped. Nil: retries do not wait.
	Pause func(ms int64) error
	// Report is called for each record that an error policy has skipped.
	Report func(*RecordError)

	// Space holds the records that wait in ordered inputs. Nil: the owner itself delivers the records of repartition
	// topics in the right order.
	Space *order.Space
	// Instant is set by an owner that orders records itself. Its tasks share the value, and the owner updates it for
	// each record of an ordered topic. The wall-clock time of such an owner is simulated.
	Instant *plan.Instant

	// Pool runs the calls of concurrent operators. Nil: each call is made synchronously, on the task's goroutine.
	Pool Pool

	// MaxIdle is how long, in ms, the task waits for an empty input, to keep the records of its inputs in time order. 0
	// waits only for records that the broker is known to have, and -1 never waits.
	MaxIdle int64
	// SourceIdleness is how long, in ms, all inputs must be known to be idle before stream time advances without
	// records. 0: it never does.
	SourceIdleness int64
	// ConfirmEvery is the longest gap, in ms, between two calls of [Task.Confirm] that still counts as idle time.
	ConfirmEvery int64
}

// New builds the nodes of a task, children first.
func New(cfg Config) (*Task, error) {
	t := &Task{
		id: assign.TaskID{Sub: cfg.Sub.Name, Partition: cfg.Partition}, cfg: cfg,
		stores:         cfg.Stores,
		byName:         map[string]statestore.Core{},
		nodes:          map[int32]*plan.Node{},
		outs:           map[*plan.Node][]any{},
		byTopic:        map[string]*input{},
		drops:          map[drop]*dropCount{},
		lateRouted:     map[*plan.Node]int64{},
		times:          map[string]*int64{},
		committedTimes: namedTimes{},
		deadLetters:    map[string]plan.Output{},
		current:        plan.Current{Partition: cfg.Partition},
		now:            cfg.Now,
		activeAt:       cfg.Now,
		instant:        cmp.Or(cfg.Instant, &plan.Instant{Time: plan.NoTime}),
	}
	if cfg.Times != nil {
		t.watch = newStopwatch(cfg.Times, &t.at)
	}
	t.setWallTime(cfg.Now)
	t.planStreamClocks()
	for _, s := range cfg.Stores {
		t.byName[s.Name()] = s
	}
	for _, def := range cfg.Sub.Stores {
		if t.byName[def.Name] == nil {
			return nil, fmt.Errorf("task %s: store %q is not open", t.id, def.Name)
		}
	}
	for _, topic := range cfg.Sub.Topics(cfg.Matches) {
		t.addInput(topic)
	}
	for topic := range cfg.Backlogs {
		t.addInput(topic)
	}
	t.fresh = len(cfg.Start) == 0
	t.restoreTimes(cfg.Start)
	t.resume()
	for _, in := range t.inputs {
		t.openOrderedInput(in, cfg.Start[in.topic])
	}
	t.ordered = len(t.merge.ordered) > 0 || cfg.Space != nil && cfg.Sub.WritesHops()
	t.resumeCause()
	t.queues = newOrderingQueues(t)
	if err := t.build(cfg.Sub.Nodes); err != nil {
		return nil, fmt.Errorf("task %s: %w", t.id, err)
	}
	t.resumeChunks()
	if err := t.checkKeyIDs(); err != nil {
		return nil, err
	}
	if n := len(t.times) + len(t.timedStores()) + len(t.cfg.Sub.HopTimers()); n > maxObserved {
		return nil, fmt.Errorf("task %s: %d operators and stores keep a time of their own, more than %d in one sub-topology", t.id, n, maxObserved)
	}
	return t, nil
}

func (t *Task) build(nodes []*plan.Node) error {
	t.building = true
	defer func() { t.building = false }()
	entries := make(map[*plan.Node]any, len(nodes))
	t.entries = entries
	t.watchRetiming(nodes)
	for _, n := range slices.Backward(nodes) {
		t.nodes[int32(n.ID)] = n
		outs := t.edges(n)
		if n.Kind == plan.Source {
			t.outs[n] = outs
			continue
		}
		var err error
		if entries[n], err = n.Make(env{t}, outs); err != nil {
			return fmt.Errorf("%s: %w", Describe(n), err)
		}
	}
	for _, in := range t.inputs {
		if err := t.buildInput(in); err != nil {
			return err
		}
	}
	byID := func(a, b *plan.Node) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortStableFunc(t.hooks, func(a, b hook) int { return byID(a.node, b.node) })
	slices.SortStableFunc(t.timed, func(a, b timed) int { return byID(a.node, b.node) })
	slices.SortStableFunc(t.clocks, func(a, b *plan.Clock) int { return byID(a.Node, b.Node) })
	t.planTimers()
	t.limitStores(nodes)
	for _, in := range t.inputs {
		t.attachClocks(in)
		t.planChunks(in)
	}
	t.findWatermarks(nodes)
	if t.queues != nil {
		t.queues.quota = newQuota(t.hooks, t.queues.ops)
	}
	return nil
}

// Describe names a node in errors by its kind, its name and its source location.
func Describe(n *plan.Node) string {
	s := n.Op
	if n.Name != "" {
		s += fmt.Sprintf(" %q", n.Name)
	}
	if n.Site != "" {
		s += " at " + n.Place()
	}
	return s
}

// ID returns the task's id.
func (t *Task) ID() assign.TaskID { return t.id }

// A Sealed is a task's part of a commit: the frozen write buffers of its stores, in graph order, and the positions of
// its inputs.
type Sealed struct {
	Layers []SealedLayer       // of the stores that changed
	Next   map[string]Position // by topic, for each topic that has a position
	Number int64               // number of the commit, higher than all earlier ones
	// Metadata holds the task's encoded times, to be committed with the offsets.
	Metadata map[string]string // by topic
	// Unfinished reports that records before Next may have further results.
	Unfinished bool
}

// A SealedLayer is a frozen write buffer: the changes of one store between two commits.
type SealedLayer struct {
	Store statestore.Core
	Layer *statestore.WriteBuffer
}

// Folds reports whether any operator coalesces updates until a commit. The results then depend on the commit interval.
func (t *Task) Folds() bool { return len(t.hooks) > 0 }

// Seal prepares a commit. It runs the commit hooks in graph order, waits for all calls, and freezes the write buffers
// of the stores. Records that the hooks emit are part of the commit. After an error the task is unusable.
func (t *Task) Seal() (*Sealed, error) {
	if err := t.BeginSeal(); err != nil {
		return nil, err
	}
	if err := t.endSeal(); err != nil {
		return nil, err
	}
	t.number++
	sealed := &Sealed{Next: map[string]Position{}, Metadata: map[string]string{}, Number: t.number, Unfinished: t.Unfinished()}
	for _, in := range t.inputs {
		if in.next.Offset >= 0 {
			sealed.Next[in.topic] = in.position()
			sealed.Metadata[in.topic] = t.metadata(in, sealed.Next[in.topic].Offset)
		}
	}
	for _, s := range t.stores {
		l, err := s.Seal()
		if err != nil {
			return nil, fmt.Errorf("task %s: seal store %q: %w", t.id, s.Name(), err)
		}
		if l != nil {
			sealed.Layers = append(sealed.Layers, SealedLayer{s, l})
		}
	}
	return sealed, nil
}

// Commit writes the frozen write buffers to the backing stores. The owner calls it once the changelog records are
// acknowledged and the offsets are committed. header returns the header to write with a store's buffer.
func (t *Task) Commit(sealed *Sealed, header func(s statestore.Core) statestore.Header) error {
	for _, l := range sealed.Layers {
		if err := l.Store.Commit(l.Layer, header(l.Store)); err != nil {
			return fmt.Errorf("task %s: commit store %q: %w", t.id, l.Store.Name(), err)
		}
	}
	return nil
}

// Discard drops all uncommitted changes, returning the stores to their state at the last Commit.
func (t *Task) Discard() {
	for _, s := range t.stores {
		s.Discard()
	}
}

// Stores returns the stores, in graph order.
func (t *Task) Stores() []statestore.Core { return t.stores }

// Store returns a store by name, or nil if the task has no such store.
func (t *Task) Store(name string) statestore.Core { return t.byName[name] }

// DirtyBytes returns the memory used by uncommitted changes.
func (t *Task) DirtyBytes() int64 {
	var sum int64
	for _, s := range t.stores {
		dirty, _ := s.Bytes()
		sum += dirty - s.Lagging()
	}
	return sum
}

// StateBytes returns the memory used by changes that are not yet in the backing stores, and by read caches.
func (t *Task) StateBytes() (dirty, cached int64) {
	for _, s := range t.stores {
		d, c := s.Bytes()
		dirty, cached = dirty+d, cached+c
	}
	return dirty, cached
}

// drop counts dropped records.
func (t *Task) drop(n *plan.Node, reason string, count int64) *dropCount {
	key, c := drop{n, reason}, t.lastDrop
	if c == nil || c.key != key {
		if c = t.drops[key]; c == nil {
			c = &dropCount{key: key}
			t.drops[key] = c
		}
		t.lastDrop = c
	}
	c.all += count
	c.unreported += count
	t.dropped += count
	return c
}

// Records is the number of records processed.
func (t *Task) Records() int64 { return t.records }

// Dropped returns the total number of records that operators have dropped.
func (t *Task) Dropped() int64 { return t.dropped }

// Drops returns the number of dropped records by operator and reason.
func (t *Task) Drops() map[Drop]int64 {
	drops := make(map[Drop]int64, len(t.drops))
	for d, c := range t.drops {
		drops[Drop{Describe(d.node), d.reason}] += c.all
	}
	return drops
}

// NewDrops calls each for every operator and reason with drops since the previous call. It passes their number and, for
// late records, a histogram of their delays.
func (t *Task) NewDrops(each func(d Drop, records int64, late *Lateness)) {
	for d, c := range t.drops {
		if c.unreported > 0 {
			each(Drop{Describe(d.node), d.reason}, c.unreported, &c.lateness)
			c.unreported, c.lateness = 0, Lateness{}
		}
	}
}

// Asides returns the total number of records that were too late for an operator and were sent to its late-record
// stream.
func (t *Task) Asides() int64 { return t.lateRoutedTotal }

// LateTaken returns the same count as [Task.Asides], by operator.
func (t *Task) LateTaken() map[string]int64 {
	taken := make(map[string]int64, len(t.lateRouted))
	for n, count := range t.lateRouted {
		taken[Describe(n)] += count
	}
	return taken
}
