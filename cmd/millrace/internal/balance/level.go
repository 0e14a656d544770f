// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"cmp"
	"slices"
)

// A transfer moves a replica, or preferred leadership, from one broker to another.
type transfer struct {
	holders func(p int) []int
	cheap   func(p, from int) bool // the plan already moves this replica, so moving it again is free
	allowed func(p, from, to int) bool
	apply   func(p, from, to int)
}

// level evens out count, which holds each broker's number of replicas or leaders, and reports whether anything has
// moved. It makes transfers from brokers with high counts to brokers with low counts, directly or through other
// brokers. move.apply must update count. The slice tie holds a second count per broker, which breaks ties.
func level(partitions, count, tie []int, move transfer) (moved bool) {
	for len(count) > 0 && slices.Max(count)-slices.Min(count) > 1 && newPass(partitions, count, tie, move).run() {
		moved = true
	}
	return moved
}

// A pass is one round of the function level. It tries each partition once per pair of brokers, which keeps its cost
// linear. If a partition becomes transferable after it was tried, the next pass moves it.
type pass struct {
	transfer
	count, tie []int
	held       [][]int        // partitions by broker, cheap ones first; transferred partitions stay in the list
	tried      map[[2]int]int // for the brokers {from, to}: the index in held[from] to try next
}

func newPass(partitions, count, tie []int, move transfer) *pass {
	s := &pass{transfer: move, count: count, tie: tie, held: make([][]int, len(count)), tried: map[[2]int]int{}}
	for _, cheap := range []bool{true, false} {
		for _, p := range partitions {
			for _, b := range move.holders(p) {
				if move.cheap(p, b) == cheap {
					s.held[b] = append(s.held[b], p)
				}
			}
		}
	}
	return s
}

func (s *pass) run() (moved bool) {
	order, stuck := make([]int, len(s.count)), make([]bool, len(s.count))
	for b := range order {
		order[b] = b
	}
	for {
		slices.SortFunc(order, func(a, b int) int {
			return cmp.Or(cmp.Compare(s.count[a], s.count[b]), cmp.Compare(s.tie[a], s.tie[b]), cmp.Compare(a, b))
		})
		i := len(order) - 1
		for i > 0 && stuck[order[i]] {
			i--
		}
		from := order[i]
		if s.count[from]-s.count[order[0]] <= 1 {
			return moved
		}
		if s.shift(s.chain(from, order)) {
			moved = true
		} else {
			stuck[from] = true
		}
	}
}

// next returns a partition that can go from one broker to another.
func (s *pass) next(from, to int) (p int, ok bool) {
	pair, held := [2]int{from, to}, s.held[from]
	i := s.tried[pair]
	for i < len(held) && !s.allowed(held[i], from, to) {
		i++
	}
	if s.tried[pair] = i; i == len(held) {
		return 0, false
	}
	return held[i], true
}

// chain returns the brokers on a shortest path of transfers, in reverse order, or nil if there is no path. The path
// leads from the given broker to one whose count is at least two lower. The last argument lists all brokers, sorted by
// count.
func (s *pass) chain(from int, order []int) []int {
	previous := slices.Repeat([]int{-1}, len(order))
	previous[from] = from
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		for _, b := range order {
			if previous[b] >= 0 {
				continue
			}
			if _, ok := s.next(queue[0], b); !ok {
				continue
			}
			previous[b], queue = queue[0], append(queue, b)
			if s.count[from]-s.count[b] > 1 {
				path := []int{b}
				for ; b != from; b = previous[b] {
					path = append(path, previous[b])
				}
				return path
			}
		}
	}
	return nil
}

// shift makes the transfers along a path that chain has returned. If one transfer makes another impossible, shift
// undoes them all and returns false.
func (s *pass) shift(path []int) bool {
	if len(path) < 2 {
		return len(path) == 1
	}
	to, from := path[0], path[1]
	p, ok := s.next(from, to)
	if !ok {
		return false
	}
	s.apply(p, from, to)
	if !s.shift(path[1:]) {
		s.apply(p, to, from)
		return false
	}
	s.held[to] = append(s.held[to], p)
	return true
}
