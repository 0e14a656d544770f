// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"hash/maphash"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"
)

// An expectation holds the naive results of a run, in the order in which they are due. It keeps only their hashes,
// because a run can have millions.
type expectation struct {
	seed  maphash.Seed
	index map[uint64]int32 // by a result's hash
	due   []int64          // by index
}

func expect(compute naive, events []event, grace int64) *expectation {
	type entry struct {
		hash uint64
		due  int64
	}
	var all []entry
	seed := maphash.MakeSeed()
	compute(events, grace, func(r result, due int64) { all = append(all, entry{maphash.Comparable(seed, r), due}) })
	slices.SortFunc(all, func(a, b entry) int { return cmp.Compare(a.due, b.due) })
	x := &expectation{seed: seed, index: make(map[uint64]int32, len(all)), due: make([]int64, len(all))}
	for i, e := range all {
		x.index[e.hash], x.due[i] = int32(i), e.due
	}
	return x
}

// dueBefore returns the number of results that are due before an event time.
func (x *expectation) dueBefore(at int64) int {
	n, _ := slices.BinarySearch(x.due, at)
	return n
}

// A checker compares an engine's results with an expectation, and records when they arrive. It is safe for concurrent
// use.
type checker struct {
	want *expectation

	mu       sync.Mutex
	arrived  []int64 // by index, in ns since the Unix epoch; 0 for a result that has not arrived
	complete int     // all results below this index have arrived
	err      error   // about the first wrong result
}

func newChecker(want *expectation) *checker {
	return &checker{want: want, arrived: make([]int64, len(want.due))}
}

// add checks a record of the results topic. Each expected result may arrive once, and its key is its customer.
func (c *checker) add(key, value []byte, at time.Time) {
	if strings.HasPrefix(string(key), tickPrefix) {
		return
	}
	var r result
	err := json.Unmarshal(value, &r, json.RejectUnknownMembers(true))
	i, known := c.want.index[maphash.Comparable(c.want.seed, r)]
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
	case err != nil:
		c.err = fmt.Errorf("the result %q cannot be decoded: %w", value, err)
	case !known:
		c.err = fmt.Errorf("the naive computation has no result %s", value)
	case string(key) != r.Customer:
		c.err = fmt.Errorf("the result %s has the key %q", value, key)
	case c.arrived[i] != 0:
		c.err = fmt.Errorf("the result %s arrived twice", value)
	default:
		c.arrived[i] = at.UnixNano()
	}
}

// progress returns the index of the first result that has not arrived, and an error if any result was wrong.
func (c *checker) progress() (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.complete < len(c.arrived) && c.arrived[c.complete] != 0 {
		c.complete++
	}
	return c.complete, c.err
}

// A send records that the events before an event time were handed to the producer at a wall-clock time.
type send struct {
	before int64
	at     time.Time
}

// latencies returns the sorted latencies of the results that are due from one event time up to another, all of which
// must have arrived. A result's latency begins when the first event at or after its due time was sent.
func (c *checker) latencies(from, to int64, sends []send) []time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []time.Duration
	for i, end := c.want.dueBefore(from), c.want.dueBefore(to); i < end; i++ {
		s := sort.Search(len(sends), func(s int) bool { return sends[s].before > c.want.due[i] })
		all = append(all, time.Unix(0, c.arrived[i]).Sub(sends[s].at))
	}
	slices.Sort(all)
	return all
}
