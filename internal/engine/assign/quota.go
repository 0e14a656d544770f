// SPDX-License-Identifier: Apache-2.0

package assign

import "math/big"

// A quota limits how many tasks each member may get. A member's fair share of a sub-topology's n tasks is n times its
// fraction of the capacity. The member gets that share, rounded down or up. Its total over all sub-topologies is also
// the sum of its shares, rounded down or up. The theorem of controlled rounding guarantees that both conditions can be
// met together. The loads of two members, per unit of capacity, then differ by at most one.
type quota struct {
	floor [][]int  // by sub-topology and member: the share rounded down
	more  [][]bool // by sub-topology and member: the member may get one task more than its floor
	left  []int    // by sub-topology: the tasks that remain once all members have their floors
	lo    []int    // by member: the fewest of those remaining tasks that it must get
	hi    []int    // by member: the most of them that it may get
}

func (p *problem) quota() *quota {
	q := &quota{left: make([]int, len(p.subs))}
	fair := make([]fraction, len(p.members))
	floors := make([]int, len(p.members))
	for s := range p.subs {
		l := &p.subs[s]
		floor, more := make([]int, len(p.members)), make([]bool, len(p.members))
		n := l.end - l.first
		q.left[s] = n
		for _, m := range l.members {
			part := n * p.capacity(m)
			floor[m], more[m] = part/l.capacity, part%l.capacity != 0
			q.left[s] -= floor[m]
			floors[m] += floor[m]
			fair[m].add(part, l.capacity)
		}
		q.floor, q.more = append(q.floor, floor), append(q.more, more)
	}
	for m := range p.members {
		lo, hi := fair[m].bounds()
		q.lo, q.hi = append(q.lo, lo-floors[m]), append(q.hi, hi-floors[m])
	}
	return q
}

// A fraction is an exact sum of fractions. Terms with the same denominator, usually all of them, are summed as
// integers.
type fraction struct {
	num, den int
	rest     *big.Rat
}

func (f *fraction) add(num, den int) {
	if f.den == den || f.den == 0 {
		f.num, f.den = f.num+num, den
		return
	}
	if f.rest == nil {
		f.rest = new(big.Rat)
	}
	f.rest.Add(f.rest, big.NewRat(int64(num), int64(den)))
}

// bounds returns the sum rounded down and up.
func (f *fraction) bounds() (lo, hi int) {
	if f.den == 0 {
		return 0, 0
	}
	sum := big.NewRat(int64(f.num), int64(f.den))
	if f.rest != nil {
		sum.Add(sum, f.rest)
	}
	lo = int(new(big.Int).Div(sum.Num(), sum.Denom()).Int64())
	if sum.IsInt() {
		return lo, lo
	}
	return lo, lo + 1
}
