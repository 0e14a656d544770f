// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"iter"
	"slices"
	"strconv"
	"testing"
)

func TestALongQueueAnnouncesEachRowBeforeItIsTaken(t *testing.T) {
	const waits = 2 * laterKeys
	var next, foreseen [][]byte
	q := NewQueue(rows{}.scan, nil)
	q.Announce(func(dst []byte, at int64, _ waiting) ([]byte, error) { return strconv.AppendInt(dst, at, 10), nil },
		func(keys [][]byte, later iter.Seq[[]byte]) {
			if next = keys; len(foreseen) == 0 {
				foreseen = slices.AppendSeq(slices.Clone(keys), later)
			}
		})
	for now := range int64(8 * waits) {
		q.Add(now+waits, 0, waiting{})
		if d, ok, err := q.Take(now); err != nil || ok != (now >= waits) || ok && d.At != now {
			t.Fatalf("at %d: took %v, %v, %v", now, d, ok, err)
		} else if !ok {
			continue
		}
		if want := strconv.FormatInt(now, 10); len(next) == 0 || string(next[0]) != want || string(foreseen[0]) != want || len(foreseen) > nextKeys+laterKeys {
			t.Fatalf("at %d the next keys are %s, of %d", now, next, len(foreseen))
		}
		next, foreseen = next[1:], foreseen[1:]
	}
	if cap(q.run) > 2*waits {
		t.Errorf("%d rows have room for %d", waits, cap(q.run))
	}
}
