// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// Outputs opens the ways out of a task.
type Outputs interface {
	// Output gives the way to a topic. It is called once a sink and task.
	Output(topic string) plan.Output
}

// SinkOutputs are [Outputs] to brokers: others have one partition, and take all records.
type SinkOutputs interface {
	Outputs
	// Partitions is the number of partitions that a topic had at the start.
	Partitions(topic string) int32
	// OutputOf gives a sink's way.
	OutputOf(Way) plan.Output
}

// A Way is where records of a sink go.
type Way struct {
	Topic     string
	Partition int32 // AnyPartition: by key
	KeySuffix int   // see plan.Node
	// Refused is told of a record that the broker does not take, which it says after the task
	// has gone on. It may be called on any goroutine. It gives what is to be done by the
	// task's owner, or the error that ends the task.
	Refused func(Refused) (then func() error, _ error)
}

// AnyPartition is the Partition of a [Way] whose records go to partitions by their keys.
const AnyPartition int32 = -1

// A Refused is a record that the broker does not take.
type Refused struct {
	Partition assign.Partition
	Record    plan.Raw // without an offset
	TooNew    bool     // its timestamp is why
	Err       error    // what the broker says
}

// A Position is a place in a partition's log: the next offset, and the leader epoch
// of the record before it, -1 if unknown.
type Position struct {
	Offset int64
	Epoch  int32
}

// A Task runs the nodes of a sub-topology over one partition. It is a core: it
// starts no goroutine, reads no clock and does no I/O but that of its stores and
// outputs. It belongs to one goroutine at a time.
type Task struct {
	id             assign.TaskID
	cfg            Config
	stores         []state.Core // in the order of the plan
	byName         map[string]state.Core
	nodes          map[int32]*plan.Node
	entries        map[*plan.Node]any   // of all nodes but sources
	outs           map[*plan.Node][]any // of sources: the entries of their children
	inputs         []*input             // by rank, and then by topic
	live           []*input             // those of them that records are taken from
	heads          heads                // of those, during a call of Run
	byTopic        map[string]*input
	hooks          []hook
	timed          []timed
	watermarks     []*stepWatermark // not changed after New
	pauseHooks     []pauseHook
	drops          map[drop]*dropCount
	lastDrop       *dropCount             // saves the lookup: an inner join may drop most of its records
	dropped        int64                  // all of them
	clocks         []*plan.Clock          // of steps, in the order of the graph
	asides         map[*plan.Node]int64   // late records that the program got, by the step that did not take them
	aside          int64                  // all of them
	times          map[string]*int64      // what operators have observed, by their names
	committedTimes namedTimes             // the same, and stores' times, as committed
	resumed        bool                   // committedTimes is what a task of ours has committed
	fresh          bool                   // nothing was ever committed
	number         int64                  // of the last commit that was begun
	dead           map[string]plan.Output // ways to topics of dead letters
	retries        []*retries             // of the steps that retry later; not changed after New
	keyChecks      []*keyCheck

	current    plan.Current
	at         plan.At    // the node that runs, as far as nodes tell
	watch      *stopwatch // nil: records are not timed
	src        int        // which source of its topic has the record in hand
	now        int64      // the time of day, as the owner told it last
	activeAt   int64      // the time of day at which it processed a record last
	latest     int64      // time that a record may have: see TaskConfig.MaxAhead
	idle       spell
	records    int64
	failure    error // the last that a policy went on without
	panics     panics
	building   bool
	wallPuncts punctuations
	warmKeys   [warmRecords][]byte // reused

	streams      []*streamClock              // the lowest stage first
	streamByNode map[*plan.Node]*streamClock // nil: there is only one
	stream       *streamClock                // of the record or the call in hand
	unmoved      int64                       // takes the place of stream time for records that do not move it

	portions portions

	ordered bool // it reads or writes hops
	merge   merge
	cause   cause
	instant *plan.Instant
	trusted int64 // a later instant is that of a wrong clock

	retiming retiming

	lines   *lines // nil: the task has no concurrent step
	held    int64  // see Hold
	sealing bool   // between BeginSeal and Seal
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

// A Drop says what was dropped: where, and for which reason.
type Drop struct {
	Node   string // what it does, its name and its place
	Reason string
}

// drop is a Drop before its node is described: records may be dropped often.
type drop struct {
	node   *plan.Node
	reason string
}

// A dropCount is how many records were dropped in one place for one reason.
type dropCount struct {
	key      drop
	all      int64
	untold   int64    // of all, since the last EachDrop
	lateness Lateness // of untold, where the reason is Late
}

// Config is what a task is made of.
type Config struct {
	App       string // its application's id
	Sub       *plan.Sub
	Partition int32
	// Matches are the topics of the sub-topology's patterns that have this partition.
	Matches plan.Matches
	// Backlogs are further inputs, each with the topic that waits for it.
	Backlogs map[string]string
	// Stores are those of the sub-topology, open and restored. The task uses them;
	// they are closed by who opened them.
	Stores []state.Core
	Out    Outputs
	// Start is where the inputs stand, by topic, those that have a committed offset.
	Start map[string]Origin
	// Now is the time of day, in ms since the Unix epoch.
	Now int64

	// Keys returns the rule for the keys of a source in one of its topics, nil if they are not checked. Nil: none are.
	Keys func(source *plan.Node, topic string) *KeyRule
	// Global gives the global stores by name. Nil: there are none.
	Global func(name string) state.Core
	// EmitInterval is that of [plan.Env].
	EmitInterval int64

	// Portion is the number of due rows after which a step stops, so that the owner can commit: see [Task.Unfinished].
	// 0: no step stops.
	Portion int

	// MaxAhead is how far, in ms, the time of a record may be ahead of the time of day. 0: any.
	MaxAhead int64
	// Retention gives those of the topics that the task writes. Nil: results of any age are written.
	Retention RetentionOf

	// Times gets the time that records take in each step. Nil: no record is timed.
	Times *StepTimes
	// Trace is told of each record. Nil: of none.
	Trace Trace
	// Interceptors may change the records that are read and written.
	Interceptors []Interceptor
	// Retrying is what steps that retry later need of the owner.
	Retrying Retrying

	// Policies are the application's for records that fail.
	Policies plan.Policies
	// Pause waits before a record is tried again, and fails when the task is to end.
	// Without it no time is waited.
	Pause func(ms int64) error
	// Report is told of each record that a policy went on without.
	Report func(*RecordError)

	// Space is for the records that wait in hops. Nil: the owner passes the records of repartition topics on in the right
	// order by itself.
	Space *order.Space
	// Instant is shared by the tasks of such an owner, which sets it for each record of a hop. Its time of day is not real.
	Instant *plan.Instant

	// Pool runs the calls of concurrent steps. Nil: each call is made at once, on the task's goroutine.
	Pool Pool

	// MaxIdle is how long, in ms, the task waits for data of an input that has none,
	// to keep the inputs' records in the order of time: 0 waits only for data that
	// the broker is known to have, -1 for nothing.
	MaxIdle int64
	// SourceIdleness is for how long, in ms, all inputs must be known to have nothing
	// new for stream time to go on without records. 0: it never does.
	SourceIdleness int64
	// ConfirmEvery is the longest time, in ms, between two confirmations of an input's
	// end for the time between them to count as idle.
	ConfirmEvery int64
}

// New builds the nodes of a task, children first.
func New(cfg Config) (*Task, error) {
	t := &Task{
		id: assign.TaskID{Sub: cfg.Sub.Name, Partition: cfg.Partition}, cfg: cfg,
		stores:         cfg.Stores,
		byName:         map[string]state.Core{},
		nodes:          map[int32]*plan.Node{},
		outs:           map[*plan.Node][]any{},
		byTopic:        map[string]*input{},
		drops:          map[drop]*dropCount{},
		asides:         map[*plan.Node]int64{},
		times:          map[string]*int64{},
		committedTimes: namedTimes{},
		dead:           map[string]plan.Output{},
		current:        plan.Current{Partition: cfg.Partition},
		now:            cfg.Now,
		activeAt:       cfg.Now,
		instant:        cmp.Or(cfg.Instant, &plan.Instant{Time: plan.NoTime}),
	}
	if cfg.Times != nil {
		t.watch = newStopwatch(cfg.Times, &t.at)
	}
	t.tell(cfg.Now)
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
		t.openHop(in, cfg.Start[in.topic])
	}
	t.ordered = len(t.merge.hops) > 0 || cfg.Space != nil && cfg.Sub.WritesHops()
	t.resumeCause()
	t.lines = newLines(t)
	if err := t.build(cfg.Sub.Nodes); err != nil {
		return nil, fmt.Errorf("task %s: %w", t.id, err)
	}
	t.resumePortions()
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
		t.listen(in)
		t.planPortions(in)
	}
	t.findWatermarks(nodes)
	if t.lines != nil {
		t.lines.quota = newQuota(t.hooks, t.lines.steps)
	}
	return nil
}

// Describe names a node in errors: what it does, its name, its place.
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

// ID is the task's name.
func (t *Task) ID() assign.TaskID { return t.id }

// A Sealed is what a task gives to a commit: the layers of its stores, in the
// order of the graph, and how far its inputs are.
type Sealed struct {
	Layers []SealedLayer       // of the stores that changed
	Next   map[string]Position // by topic, of those that were read, by this task or before
	Number int64               // of the commit: higher than those of all before
	// Metadata is what the task knows of time, to be committed with the offsets.
	Metadata map[string]string // by topic
	// Unfinished says that records before Next may have further results.
	Unfinished bool
}

// A SealedLayer is the changes of one store between two commits.
type SealedLayer struct {
	Store state.Core
	Layer *state.Layer
}

// Folds reports whether steps send at a commit what has come since the last one: results differ with the time between two.
func (t *Task) Folds() bool { return len(t.hooks) > 0 }

// Seal runs what is to run at a commit, in the order of the graph, waits for all calls, and seals the
// stores. What operators send on in it is part of the commit. After an error the
// task is of no more use.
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

// Commit hands sealed layers to their stores' bases, once they are acknowledged in
// the changelogs and the offsets are committed. header gives the header that goes
// with a store's layer.
func (t *Task) Commit(sealed *Sealed, header func(s state.Core) state.Header) error {
	for _, l := range sealed.Layers {
		if err := l.Store.Commit(l.Layer, header(l.Store)); err != nil {
			return fmt.Errorf("task %s: commit store %q: %w", t.id, l.Store.Name(), err)
		}
	}
	return nil
}

// Discard drops what was not committed: the stores are as after the last Commit.
func (t *Task) Discard() {
	for _, s := range t.stores {
		s.Discard()
	}
}

// Stores gives the stores, in the order of the graph.
func (t *Task) Stores() []state.Core { return t.stores }

// Store gives a store by name, nil if the task has none of that name.
func (t *Task) Store(name string) state.Core { return t.byName[name] }

// DirtyBytes is the memory of what is not committed.
func (t *Task) DirtyBytes() int64 {
	var sum int64
	for _, s := range t.stores {
		dirty, _ := s.Bytes()
		sum += dirty - s.Lagging()
	}
	return sum
}

// StateBytes is the memory of what is not in the bases, and of what is kept to answer
// reads.
func (t *Task) StateBytes() (dirty, cached int64) {
	for _, s := range t.stores {
		d, c := s.Bytes()
		dirty, cached = dirty+d, cached+c
	}
	return dirty, cached
}

// drop counts a record.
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
	c.untold += count
	t.dropped += count
	return c
}

// Records is the number of records processed.
func (t *Task) Records() int64 { return t.records }

// Dropped is the number of records dropped by the rules of operators, all together.
func (t *Task) Dropped() int64 { return t.dropped }

// Drops gives the number of records dropped by the rules of operators.
func (t *Task) Drops() map[Drop]int64 {
	drops := make(map[Drop]int64, len(t.drops))
	for d, c := range t.drops {
		drops[Drop{Describe(d.node), d.reason}] += c.all
	}
	return drops
}

// NewDrops calls each with the number of records that were dropped since the last call, and how late
// those were that were late.
func (t *Task) NewDrops(each func(d Drop, records int64, late *Lateness)) {
	for d, c := range t.drops {
		if c.untold > 0 {
			each(Drop{Describe(d.node), d.reason}, c.untold, &c.lateness)
			c.untold, c.lateness = 0, Lateness{}
		}
	}
}

// Asides is the number of records that came too late for a step and went to the program's steps
// for such records, all together.
func (t *Task) Asides() int64 { return t.aside }

// LateTaken gives these numbers by step.
func (t *Task) LateTaken() map[string]int64 {
	taken := make(map[string]int64, len(t.asides))
	for n, count := range t.asides {
		taken[Describe(n)] += count
	}
	return taken
}
