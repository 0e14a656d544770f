// SPDX-License-Identifier: Apache-2.0

package task

import (
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

const (
	// horizon is how much work a step accepts, by the pace of its last calls. A commit waits for that work.
	horizon = 2 * time.Second
	// firstGuess is how long calls are assumed to take before one has ended.
	firstGuess = horizon / 4
	// jobTime is how long a batch of quick calls is to take, so that handing it over costs little.
	jobTime = 500 * time.Microsecond
	// slowCall is the time from which a goroutine loses little by waiting for its next job.
	slowCall = 10 * time.Millisecond
	maxBatch = 256 // calls
	minDepth = 3   // calls of one key
	maxDepth = 64  // batches of one key
)

// A step deals the calls of a concurrent node out to jobs. Its bookkeeping is on the task's goroutine, so
// that goroutines synchronize once per job.
type step struct {
	t      *Task
	node   *plan.Node
	policy *plan.Policy
	level  int
	loose  bool // results may overtake each other

	seeds   [2]maphash.Seed
	chains  map[keyHash]*keyChain
	ready   fifo[keyChain] // chains that have calls, and none in a job
	crowded *keyChain      // the last one that has reached depth
	added   int            // calls since the last dispatch
	open    int            // calls that have not ended
	jobs    int            // in the pool
	made    int64          // all calls that were added

	mean  time.Duration // of the last calls
	batch int           // calls per job
	depth int           // open calls per key and per goroutine
	ahead int           // jobs that the pool gets

	spareChains plan.Spares[keyChain]
	spareJobs   plan.Spares[Job]

	running, ended, retries, ns atomic.Int64 // for CallUse
}

// A keyHash stands for an encoded key. With 128 bits and random seeds, two open keys do not collide.
type keyHash [2]uint64

// A keyChain is the open calls of one key, or a single call without a key.
type keyChain struct {
	key         keyHash
	first, last *entry // of those that are in no job
	open        int
}

func newStep(t *Task, n *plan.Node, level int) *step {
	s := &step{
		t: t, node: n, policy: t.policyOf(n, plan.Processing), level: level, loose: slices.Contains(t.cfg.Sub.Loose, n),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, chains: map[keyHash]*keyChain{},
	}
	s.pace(firstGuess)
	return s
}

// pace sets the bounds for calls that take so long.
func (s *step) pace(mean time.Duration) {
	s.mean, s.batch, s.ahead = max(mean, 1), 1, s.node.Calls.Limit
	if s.node.Calls.Batched {
		s.batch = min(max(int(jobTime/s.mean), 1), maxBatch)
	}
	s.depth = min(max(int(horizon/s.mean), minDepth), maxDepth*s.batch)
	if s.mean < slowCall {
		s.ahead *= JobsAhead
	}
}

// full reports whether the step has enough to do.
func (s *step) full() bool {
	return s.jobs >= s.ahead || s.open >= s.depth*s.node.Calls.Limit || s.crowded != nil && s.crowded.open >= s.depth
}

// add takes a call for the record in hand. A call with a nil key waits for no other.
func (s *step) add(call plan.Call, key []byte) error {
	l := s.t.lines
	e := l.newEntry(s.node, s.level+1, call)
	e.call = call
	s.link(e, key)
	l.all[s.level].add(e, !s.loose)
	// Calls that stay here are dispatched when a job ends, at the latest.
	if s.added++; s.added >= s.batch || s.jobs == 0 {
		if err := s.dispatch(); err != nil {
			return err
		}
	}
	if s.t.cfg.Pool == nil {
		return l.await(s.level, 0)
	}
	return l.limit(s.level)
}

// link appends a call to the chain of its key.
func (s *step) link(e *entry, key []byte) {
	var c *keyChain
	var hash keyHash
	if key != nil {
		hash = keyHash{maphash.Bytes(s.seeds[0], key), maphash.Bytes(s.seeds[1], key)}
		c = s.chains[hash]
	}
	if c == nil {
		c = s.spareChains.Get()
		*c = keyChain{key: hash}
		if key != nil {
			s.chains[hash] = c
		}
		s.ready.push(c)
	}
	if c.first == nil {
		c.first = e
	} else {
		c.last.next = e
	}
	c.last, e.chain = e, c
	if c.open++; c.open >= s.depth {
		s.crowded = c
	}
	s.open++
	s.made++
}

// dispatch starts jobs while there are calls that need not wait.
func (s *step) dispatch() error {
	s.added = 0
	for s.ready.len > 0 && s.jobs < s.ahead {
		j := s.spareJobs.Get()
		*j = Job{step: s, calls: j.calls[:0]}
		for s.ready.len > 0 && len(j.calls) < s.batch {
			s.fill(j, s.ready.pop())
		}
		if err := s.load(j); err != nil {
			return err
		}
		s.jobs++
		s.t.lines.pool.Start(j)
	}
	s.running.Store(int64(min(s.jobs, s.node.Calls.Limit)))
	return nil
}

// fill moves calls from a chain to a job.
func (s *step) fill(j *Job, c *keyChain) {
	for ; c.first != nil && len(j.calls) < s.batch; c.first = c.first.next {
		j.calls = append(j.calls, c.first)
	}
}

// load gives the calls of a job the rows of their keys, if the step has rows.
func (s *step) load(j *Job) (err error) {
	defer s.ofStore(&err)
	var first plan.RowCall
	for i, e := range j.calls {
		call, ok := e.call.(plan.RowCall)
		if !ok {
			break
		}
		if i > 0 && e.chain == j.calls[i-1].chain {
			call.Share(first)
			continue
		}
		first = call
		if err := call.Load(); err != nil {
			return err
		}
	}
	return nil
}

// save writes the rows that a job has changed.
func (s *step) save(j *Job) (err error) {
	defer s.ofStore(&err)
	for _, e := range j.calls {
		call, ok := e.call.(plan.RowCall)
		if !ok {
			break
		}
		if err := call.Save(); err != nil {
			return err
		}
	}
	return nil
}

// ofStore is deferred. It turns an error of the store, or a panic of its serdes, into one that ends the task.
func (s *step) ofStore(err *error) {
	if v := recover(); v != nil {
		*err = s.t.panics.describe(v)
	}
	if *err != nil {
		*err = s.t.stepError(s.node, *err)
	}
}

// stepError is a failure of n that belongs to no record. No policy applies to it.
func (t *Task) stepError(n *plan.Node, err error) error {
	return &RecordError{Task: t.id, Partition: t.id.Partition, Offset: -1, Node: Describe(n), Stage: plan.Processing, Err: err}
}

// finish takes back a job that has run. Its results wait in the line for their turn.
func (s *step) finish(j *Job) error {
	if err := s.save(j); err != nil {
		return err
	}
	l, each := s.t.lines, j.Took/time.Duration(len(j.calls))
	for i, e := range j.calls {
		if e.err != nil && s.policy.Action == plan.Fail {
			return l.deliver(e) // at once, so that no later call of its key starts
		}
		if e.weight > 0 {
			s.t.watch.times.steps[s.node.ID].ns.Add(e.weight * int64(each))
		}
		c := e.chain
		if c.open--; c.open == 0 {
			delete(s.chains, c.key)
			s.spareChains.Put(c)
		} else if i+1 == len(j.calls) || j.calls[i+1].chain != c {
			s.ready.push(c)
		}
		e.call = nil
		if s.loose {
			l.all[s.level].loose.push(e)
		}
	}
	s.jobs--
	s.open -= len(j.calls)
	s.pace(s.mean + (each-s.mean)/8)
	s.ended.Add(int64(len(j.calls)))
	s.retries.Add(j.retries)
	s.ns.Add(int64(j.Took))
	s.spareJobs.Put(j)
	return nil
}

// CallUse is what a concurrent step has done in a task.
type CallUse struct {
	Step    string        // what it does, its name and its place
	Running int64         // calls at this moment
	Records int64         // whose calls have ended
	Retries int64         // tries after the first
	Time    time.Duration // of all Records together, with the waits between tries
}

// Calls returns the use of each concurrent step; steps that are described alike are one. Any goroutine may call it.
func (t *Task) Calls() (uses []CallUse) {
	if t.lines == nil {
		return nil
	}
	for _, s := range t.lines.steps {
		name := Describe(s.node)
		i := slices.IndexFunc(uses, func(u CallUse) bool { return u.Step == name })
		if i < 0 {
			i, uses = len(uses), append(uses, CallUse{Step: name})
		}
		uses[i].Running += s.running.Load()
		uses[i].Records += s.ended.Load()
		uses[i].Retries += s.retries.Load()
		uses[i].Time += time.Duration(s.ns.Load())
	}
	return uses
}

func (e env) Calls(n *plan.Node) func(plan.Call, []byte) error {
	steps := e.t.lines.steps
	return steps[slices.IndexFunc(steps, func(s *step) bool { return s.node == n })].add
}
