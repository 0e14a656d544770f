// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"fmt"
	"slices"
)

// A result is a record of an output topic, as text.
type result struct{ key, value string }

// each computes what a step without state makes of each record.
func each(f func(r record) []result) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		var list []result
		for _, r := range clicks {
			list = append(list, f(r)...)
		}
		return list
	}
}

// one is each with one result for each record.
func one(f func(r record) result) func(clicks, visits []record) []result {
	return each(func(r record) []result { return []result{f(r)} })
}

func text(v int64) string { return fmt.Sprint(v) }

func same(r record) result { return result{r.key, text(r.value)} }

// running computes what a step makes of a key's values so far.
func running(f func(key string, values []int64) string) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		var list []result
		byKey := map[string][]int64{}
		for _, r := range clicks {
			byKey[r.key] = append(byKey[r.key], r.value)
			list = append(list, result{r.key, f(r.key, byKey[r.key])})
		}
		return list
	}
}

func sum(values []int64) int64 {
	var n int64
	for _, v := range values {
		n += v
	}
	return n
}

// A span is a window: its first and its last ms, and the values of a key in it.
type span struct {
	key         string
	first, last int64
	values      []int64
}

// name is how the tests write the key of a row in a window.
func name(key string, start int64) string { return fmt.Sprintf("%s@%d", key, start) }

// windows computes the windows of a rule that gives those of each record, by their starts.
func windows(clicks []record, size int64, starts func(r record) []int64) []span {
	byName := map[string]*span{}
	for _, r := range clicks {
		for _, start := range starts(r) {
			w := byName[name(r.key, start)]
			if w == nil {
				w = &span{key: r.key, first: start, last: start + size - 1}
				byName[name(r.key, start)] = w
			}
			w.values = append(w.values, r.value)
		}
	}
	return ordered(byName)
}

func ordered(byName map[string]*span) []span {
	var list []span
	for _, w := range byName {
		list = append(list, *w)
	}
	slices.SortFunc(list, func(a, b span) int { return int(a.last - b.last) })
	return list
}

// hopping gives the windows that begin every so many ms.
func hopping(clicks []record, size, every int64) []span {
	return windows(clicks, size, func(r record) []int64 {
		var starts []int64
		for start := r.at - r.at%every; start > r.at-size; start -= every {
			starts = append(starts, start)
		}
		return starts
	})
}

// sliding gives the windows that end with a record or begin just after one, and hold any.
func sliding(clicks []record, difference int64) []span {
	edges := map[string][]int64{}
	for _, r := range clicks {
		edges[r.key] = append(edges[r.key], r.at-difference, r.at+1)
	}
	return windows(clicks, difference+1, func(r record) []int64 {
		var starts []int64
		for _, start := range edges[r.key] {
			if start <= r.at && r.at <= start+difference && !slices.Contains(starts, start) {
				starts = append(starts, start)
			}
		}
		return starts
	})
}

// sessions gives the sessions of records, which are in order of time.
func sessions(clicks []record, gap int64) []span {
	open, byName := map[string]*span{}, map[string]*span{}
	for _, r := range clicks {
		s := open[r.key]
		if s == nil || r.at-s.last > gap {
			s = &span{key: r.key, first: r.at}
			open[r.key], byName[name(r.key, r.at)] = s, s
		}
		s.last, s.values = r.at, append(s.values, r.value)
	}
	return ordered(byName)
}

// closed gives the sums of the windows that have ended when the last record comes, with so
// much between their last ms and their end.
func closed(of func(clicks []record) []span, wait int64) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		now := clicks[len(clicks)-1].at
		var list []result
		for _, w := range of(clicks) {
			if w.last+wait < now {
				list = append(list, result{name(w.key, w.first), text(sum(w.values))})
			}
		}
		return list
	}
}

// rows gives the sums of all windows.
func rows(of func(clicks []record) []span) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		var list []result
		for _, w := range of(clicks) {
			list = append(list, result{name(w.key, w.first), text(sum(w.values))})
		}
		return list
	}
}

// pairs joins clicks and visits of a key that are at most within apart. Those that meet
// none are in the result where they are wanted, but for the last ones, which still wait.
func pairs(within int64, lone, loneVisits bool) func(clicks, visits []record) []result {
	return func(clicks, visits []record) []result {
		now := clicks[len(clicks)-1].at
		var list []result
		met := map[record]bool{}
		for _, c := range clicks {
			for _, v := range visits {
				if c.key == v.key && max(c.at-v.at, v.at-c.at) <= within {
					list = append(list, result{c.key, text(c.value) + "&" + text(v.value)})
					met[c], met[v] = true, true
				}
			}
			if lone && !met[c] && c.at < now {
				list = append(list, result{c.key, text(c.value) + "&none"})
			}
		}
		for _, v := range visits {
			if loneVisits && !met[v] && v.at < now {
				list = append(list, result{v.key, "none&" + text(v.value)})
			}
		}
		return list
	}
}
