// SPDX-License-Identifier: Apache-2.0

// Package storeformat decides whether a store can keep the rows that another version of its program has written.
//
// The decision is based on format fingerprints. A fingerprint is a string with the kind of a store and the names of its
// encodings. The engine checks it when a task starts. Package topodiff uses the same functions to predict the outcome.
package storeformat

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Of returns the format fingerprint of a store.
func Of(kind, serdes string) string { return fmt.Sprintf("%s store of (%s)", kind, serdes) }

// Hash returns the hash of a fingerprint, which is committed with the offsets.
func Hash(fingerprint string) int64 { return int64(fnv(fnvStart, fingerprint)) }

const fnvStart = 14695981039346656037

// fnv continues an FNV-1a hash, so that a common prefix is hashed only once.
func fnv[T string | []byte](h uint64, text T) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 1099511628211
	}
	return h
}

// Follows reports whether a store can restore a changelog. The arguments are the fingerprints of the changelog and of
// the store. Follows ignores the segment length, which is the time span by which a store groups rows for expiry. That
// length depends on the retention, and affects only the keys on disk, not the changelog.
func Follows(was, now string) bool {
	return slices.Contains(Readable(withoutSegment(now)), withoutSegment(was))
}

// Find returns the earlier fingerprint that has the given hash. It tries the fingerprints that [Follows] accepts for
// the current one, which is the second argument. To allow for a changed retention, it tries the usual segment lengths.
func Find(hash int64, now string) (was string, ok bool) {
	fingerprints := Readable(now)
	for _, fingerprint := range fingerprints {
		if Hash(fingerprint) == hash {
			return fingerprint, true
		}
	}
	var digits []byte
	for _, fingerprint := range fingerprints {
		before, after, ok := cutSegment(fingerprint)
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

// usualSegments yields the segment lengths, in ms, of common retentions. A segment is half a retention.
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

// cutSegment returns the parts of a fingerprint before and after the segment length.
func cutSegment(fingerprint string) (before, after string, ok bool) {
	const name = ",segment="
	at := strings.LastIndex(fingerprint, name)
	if at < 0 {
		return fingerprint, "", false
	}
	at += len(name)
	return fingerprint[:at], strings.TrimLeft(fingerprint[at:], "0123456789"), true
}

func withoutSegment(fingerprint string) string {
	before, after, _ := cutSegment(fingerprint)
	return before + after
}
