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
	// workHorizon is how much work an operator accepts, estimated from the duration of its recent calls. A commit waits
	// for that work.
	workHorizon = 2 * time.Second
	// firstGuess is the assumed duration of a call until the first call has ended.
	firstGuess = workHorizon / 4
	// jobTime is the target duration of a batch of quick calls, long enough to amortize the handoff to a goroutine.
	jobTime = 500 * time.Microsecond
	// slowCall is the call duration above which a goroutine loses little by waiting for its next job.
	slowCall = 10 * time.Millisecond
	maxBatch = 256 // calls
	minDepth = 3   // calls of one key
	maxDepth = 64  // batches of one key
)

// A concurrentOp schedules the calls of a concurrent operator: an operator that runs user code on other goroutines,
// such as MapValuesAsync. Calls for one key run in order. They are grouped into jobs (see [Job]), and their results
// wait in the [orderingQueues].
//
// All bookkeeping is done on the task's goroutine, so goroutines synchronize only once per job.
type concurrentOp struct {
	queues    *orderingQueues
	node      *plan.Node
	policy    *plan.Policy
	level     int
	unordered bool // results may overtake each other

	seeds     [2]maphash.Seed
	chains    map[keyHash]*keyChain
	ready     fifo[keyChain] // chains with waiting calls and no call in a job
	fullChain *keyChain      // the chain that most recently reached depth
	added     int            // calls since the last dispatch
	open      int            // calls that have not ended
	jobs      int            // in the pool
	made      int64          // all calls ever added

	mean    time.Duration // moving average of the duration of a call
	batch   int           // calls per job
	depth   int           // the most open calls per key, and per goroutine
	maxJobs int           // the most jobs to have in the pool

	spareChains plan.Spares[keyChain]
	spareJobs   plan.Spares[Job]

	running, ended, retries, ns atomic.Int64 // for CallUse
}

// A keyHash identifies an encoded key. With 128 bits and random seeds, two keys with open calls do not collide in
// practice.
type keyHash [2]uint64

// A keyChain lists the open calls of one key, or holds a single call without a key.
type keyChain struct {
	key         keyHash
	first, last *entry // the calls that are not in a job yet
	open        int
}

func newConcurrentOp(queues *orderingQueues, n *plan.Node, level int, unordered bool) *concurrentOp {
	s := &concurrentOp{
		queues: queues, node: n, policy: queues.policy.of(n, plan.Processing), level: level, unordered: unordered,
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, chains: map[keyHash]*keyChain{},
	}
	s.setLimits(firstGuess)
	return s
}

// setLimits derives batch, depth and maxJobs from the mean duration of a call.
func (s *concurrentOp) setLimits(mean time.Duration) {
	s.mean, s.batch, s.maxJobs = max(mean, 1), 1, s.node.Calls.Limit
	if s.node.Calls.Batched {
		s.batch = min(max(int(jobTime/s.mean), 1), maxBatch)
	}
	s.depth = min(max(int(workHorizon/s.mean), minDepth), maxDepth*s.batch)
	if s.mean < slowCall {
		s.maxJobs *= JobsAhead
	}
}

// full reports whether the operator should get no more calls for now.
func (s *concurrentOp) full() bool {
	return s.jobs >= s.maxJobs || s.open >= s.depth*s.node.Calls.Limit || s.fullChain != nil && s.fullChain.open >= s.depth
}

// add queues a call for the current record. A call with a nil key waits for no other call.
func (s *concurrentOp) add(call plan.Call, key []byte) error {
	l := s.queues
	e := l.newEntry(s.node, s.level+1, call)
	e.call = call
	s.link(e, key)
	l.all[s.level].add(e, !s.unordered)
	// Calls that are not dispatched here are dispatched at the latest when a job ends.
	if s.added++; s.added >= s.batch || s.jobs == 0 {
		if err := s.dispatch(); err != nil {
			return err
		}
	}
	if s.queues.synchronous {
		return l.await(s.level, 0)
	}
	return l.limit(s.level)
}

// link appends a call to the chain of its key.
func (s *concurrentOp) link(e *entry, key []byte) {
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
		s.fullChain = c
	}
	s.open++
	s.made++
}

// dispatch starts jobs while calls are ready and the pool has capacity.
func (s *concurrentOp) dispatch() error {
	s.added = 0
	for s.ready.len > 0 && s.jobs < s.maxJobs {
		j := s.spareJobs.Get()
		*j = Job{op: s, calls: j.calls[:0]}
		for s.ready.len > 0 && len(j.calls) < s.batch {
			s.fill(j, s.ready.pop())
		}
		if err := s.load(j); err != nil {
			return err
		}
		s.jobs++
		s.queues.pool.Start(j)
	}
	s.running.Store(int64(min(s.jobs, s.node.Calls.Limit)))
	return nil
}

// fill moves calls from a chain to a job.
func (s *concurrentOp) fill(j *Job, c *keyChain) {
	for ; c.first != nil && len(j.calls) < s.batch; c.first = c.first.next {
		j.calls = append(j.calls, c.first)
	}
}

// load reads the stored row for each key of a job, if the operator has state.
func (s *concurrentOp) load(j *Job) (err error) {
	defer s.wrapStoreError(&err)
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
func (s *concurrentOp) save(j *Job) (err error) {
	defer s.wrapStoreError(&err)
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

// wrapStoreError must be deferred. It turns a store error, or a panic in the store's serdes, into an error that ends
// the task.
func (s *concurrentOp) wrapStoreError(err *error) {
	if v := recover(); v != nil {
		*err = s.queues.policy.panics.describe(v)
	}
	if *err != nil {
		*err = s.queues.policy.operatorError(s.node, *err)
	}
}

// finish handles a job that has run. Its results stay in the ordering queue until all earlier entries have left.
func (s *concurrentOp) finish(j *Job) error {
	if err := s.save(j); err != nil {
		return err
	}
	l, each := s.queues, j.Took/time.Duration(len(j.calls))
	for i, e := range j.calls {
		if e.err != nil && s.policy.Action == plan.Fail {
			return l.deliver(e) // fail immediately, so that no later call for this key starts
		}
		if e.weight > 0 {
			s.queues.watch.times.steps[s.node.ID].ns.Add(e.weight * int64(each))
		}
		c := e.chain
		if c.open--; c.open == 0 {
			delete(s.chains, c.key)
			s.spareChains.Put(c)
		} else if i+1 == len(j.calls) || j.calls[i+1].chain != c {
			s.ready.push(c)
		}
		e.call = nil
		if s.unordered {
			l.all[s.level].unordered.push(e)
		}
	}
	s.jobs--
	s.open -= len(j.calls)
	s.setLimits(s.mean + (each-s.mean)/8)
	s.ended.Add(int64(len(j.calls)))
	s.retries.Add(j.retries)
	s.ns.Add(int64(j.Took))
	s.spareJobs.Put(j)
	return nil
}

// CallUse holds the call statistics of a concurrent operator in one task.
type CallUse struct {
	Step    string        // the operator: its kind, its name and its source location
	Running int64         // calls in flight
	Records int64         // records whose calls have ended
	Retries int64         // attempts after the first
	Time    time.Duration // total for all Records, including the waits between attempts
}

// Calls returns the statistics of each concurrent operator. Operators with the same description are summed. Any
// goroutine may call it.
func (t *Task) Calls() (uses []CallUse) {
	if t.queues == nil {
		return nil
	}
	for _, s := range t.queues.ops {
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
	steps := e.t.queues.ops
	return steps[slices.IndexFunc(steps, func(s *concurrentOp) bool { return s.node == n })].add
}
