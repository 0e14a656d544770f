// SPDX-License-Identifier: Apache-2.0

// Package storeformat decides whether a store can go on with the rows that another version of its program has written.
// A form is a text: the kind of a store and the names of its encodings. The engine decides by it at the start of a
// task, and a comparison of topologies predicts that decision with the same functions.
package storeformat

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Of returns the form of a store.
func Of(kind, serdes string) string { return fmt.Sprintf("%s store of (%s)", kind, serdes) }

// Hash returns a form as it is committed with the offsets.
func Hash(form string) int64 { return int64(fnv(fnvStart, form)) }

const fnvStart = 14695981039346656037

// fnv continues an FNV-1a hash, so that texts with the same beginning share its cost.
func fnv[T string | []byte](h uint64, text T) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 1099511628211
	}
	return h
}

// Follows reports whether a store of the form now can go on with a changelog of the form was. The length of segments
// does not count: it follows the retention, and only a base has it in its keys.
func Follows(was, now string) bool {
	return slices.Contains(Readable(withoutSegment(now)), withoutSegment(was))
}

// Find returns the form with that hash among those that now follows. Of other retentions it tries the usual ones.
func Find(hash int64, now string) (was string, ok bool) {
	forms := Readable(now)
	for _, form := range forms {
		if Hash(form) == hash {
			return form, true
		}
	}
	var digits []byte
	for _, form := range forms {
		before, after, ok := cutSegment(form)
		if !ok {
			break
		}
		head := fnv(fnvStart, before)
		for length := range usualSegments() {
			digits = strconv.AppendInt(digits[:0], length, 10)
			if int64(fnv(fnv(head, digits), after)) == hash {
				return before + string(digits) + after, true
			}
		}
	}
	return "", false
}

// usualSegments lists the lengths of segments in ms, which are half of a retention.
func usualSegments() iter.Seq[int64] {
	const day, forever = 24 * time.Hour, 1<<63 - 1
	return func(yield func(int64) bool) {
		for _, r := range []struct{ step, last time.Duration }{{time.Hour, 3660 * day}, {time.Minute, 100 * day}, {time.Second, 2 * day}} {
			for retention := r.step; retention <= r.last; retention += r.step {
				if !yield(retention.Milliseconds() / 2) {
					return
				}
			}
		}
		yield(forever)
	}
}

// cutSegment returns the text around the length of segments.
func cutSegment(form string) (before, after string, ok bool) {
	const name = ",segment="
	at := strings.LastIndex(form, name)
	if at < 0 {
		return form, "", false
	}
	at += len(name)
	return form[:at], strings.TrimLeft(form[at:], "0123456789"), true
}

func withoutSegment(form string) string {
	before, after, _ := cutSegment(form)
	return before + after
}
