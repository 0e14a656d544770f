// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"strings"
	"time"

	"github.com/millrace/millrace/cep"
)

// detected are the patterns.
var detected = []operation{
	{"detect", inOrder, func(in inputs) texts {
		return cep.Detect(in.clicks.GroupByKey(), "detect", cep.Begin("odd", odd).Next("even", not(odd)).Within(10*time.Second), values)
	}, func(clicks, _ []record) []result {
		var list []result
		for i, c := range clicks {
			if next, ok := following(clicks[i:]); ok && odd(c.value) && !odd(next.value) && next.at < c.at+10*second {
				list = append(list, result{c.key, text(c.value) + " " + text(next.value)})
			}
		}
		return list
	}},
	{"detect-silence", inOrder, func(in inputs) texts {
		silence := cep.Begin("click", anyClick).NotFollowedBy("next", anyClick).Within(30 * time.Second)
		return cep.Detect(in.clicks.GroupByKey(), "detect-silence", silence, values)
	}, silent},
	{"detect-expired", inOrder, func(in inputs) texts {
		pair := cep.Begin("click", anyClick).FollowedBy("next", anyClick).Within(30 * time.Second)
		_, lone := cep.DetectExpired(in.clicks.GroupByKey(), "detect-expired", pair, values, values)
		return lone
	}, silent},
	{"detect-all", anyway, func(in inputs) texts {
		pair := cep.Begin("click", anyClick).FollowedBy("next", anyClick).Within(30 * time.Second)
		pairs, lone := cep.DetectAllExpired(in.clicks.GroupByKey(), "detect-all", cep.Patterns[int64]{"pair": pair, "odd": cep.Begin("odd", odd).Unbounded()}, titled, values, cep.Lateness(0))
		return pairs.Merge(lone)
	}, func(clicks, visits []record) []result {
		list := silent(clicks, visits)
		for i, c := range clicks {
			if odd(c.value) {
				list = append(list, result{c.key, "odd " + text(c.value)})
			}
			if next, ok := following(clicks[i:]); ok && next.at < c.at+30*second {
				list = append(list, result{c.key, "pair " + text(c.value) + " " + text(next.value)})
			}
		}
		return list
	}},
}

func odd(v int64) bool { return v%2 != 0 }

func not(f func(int64) bool) func(int64) bool { return func(v int64) bool { return !f(v) } }

func anyClick(int64) bool { return true }

// values are those of a match.
func values(m cep.Match[int64]) string {
	var all []string
	for _, v := range m.All() {
		all = append(all, text(v))
	}
	return strings.Join(all, " ")
}

func titled(m cep.Match[int64]) string { return m.Pattern() + " " + values(m) }

// following is the next click of the same key as the first.
func following(clicks []record) (next record, ok bool) {
	for _, c := range clicks[1:] {
		if c.key == clicks[0].key {
			return c, true
		}
	}
	return next, false
}

// silent are the clicks after which none of their key came for half a minute.
func silent(clicks, _ []record) []result {
	var list []result
	end := clicks[len(clicks)-1].at
	for i, c := range clicks {
		if next, ok := following(clicks[i:]); c.at+30*second <= end && (!ok || next.at >= c.at+30*second) {
			list = append(list, result{c.key, text(c.value)})
		}
	}
	return list
}
