// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/expiryqueue"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// An operator that emits final results needs each window or session once more after it has ended. The store's method
// Release returns such rows, and a row does not expire until then.

// A releaseIndex lists the rows that wait for Release, sorted by the time at which Release must check them. To bound
// its memory, it may omit later rows. A scan of the store finds those when they are due.
type releaseIndex struct {
	keys         expiryqueue.Queue
	completeUpTo int64 // the queue has all waiting rows up to this time, and no others
	limit        func() int64
	soon         func(keys [][]byte) // prefetches keys shortly before they are due
	ended        []waitingRow        // rows taken from the queue, in the order in which Release returns them
	given        int                 // how many of those Release has returned
}

// A waitingRow is an entry of the index. A session may have grown since its entry was added, and then ends after the
// entry's time.
type waitingRow struct {
	time int64
	key  []byte // encoded
}

const (
	endedBytes = 32      // size of a waitingRow
	keptEnded  = 8 << 10 // a longer list of ended rows is freed after a Release
)

// add adds a row of a key.
func (w *releaseIndex) add(time int64, key []byte) {
	if time > w.completeUpTo {
		return
	}
	was := w.keys.Bytes()
	if w.keys.Add(time, key); w.keys.Bytes() > was && w.keys.Bytes() > w.limit() {
		w.dropLater()
	}
}

// dropLater drops the later half of the rows, or more.
func (w *releaseIndex) dropLater() {
	if from, ok := w.keys.Cut(w.keys.Bytes() / 2); ok {
		w.completeUpTo = from - 1
	}
}

// due reports whether the index has a row to check at or before the given time.
func (w *releaseIndex) due(to int64) bool { return w.given < len(w.ended) || w.keys.Due(to) }

// takeDue moves the rows that have ended by the given time from w.keys to w.ended. It sorts them by time segment, key
// and time, as a scan of the store would. The function hasEnded reports whether a row has ended. For a row that has
// not, that function must add the row to the index again, with a later time. If the due rows exceed the memory limit,
// takeDue empties the index, so that a scan has to find them.
func (w *releaseIndex) takeDue(to, segment int64, hasEnded func(waitingRow) (bool, error)) (failed error) {
	w.ended, w.given = w.ended[:0], 0
	n := w.keys.Count(to)
	if int64(n)*endedBytes > w.limit() {
		from, _ := w.keys.Cut(0)
		w.completeUpTo = from - 1
		return nil
	}
	w.ended = slices.Grow(w.ended, n)
	for w.keys.Due(to) {
		w.keys.Take(w.soon, func(time int64, key []byte) {
			ok, err := hasEnded(waitingRow{time, key})
			if failed = cmp.Or(failed, err); ok && err == nil {
				w.ended = append(w.ended, waitingRow{time, key})
			}
		})
	}
	if len(w.ended) > 0 && w.ended[0].time != w.ended[len(w.ended)-1].time {
		sortAsScanned(w.ended, segment)
	}
	return failed
}

func sortAsScanned(rows []waitingRow, segment int64) {
	slices.SortFunc(rows, func(a, b waitingRow) int { return compareAsScanned(a, b, segment) })
}

func compareAsScanned(a, b waitingRow, segment int64) int {
	if c := cmp.Compare(keyenc.SegmentOf(a.time, segment), keyenc.SegmentOf(b.time, segment)); c != 0 {
		return c
	}
	return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.time, b.time))
}

// giveEnded passes each row of w.ended that has not been returned yet to the function give. It works in chunks, and
// passes each chunk to the function prepare first.
func (w *releaseIndex) giveEnded(prepare func([]waitingRow), give func(waitingRow) error) error {
	for some := range slices.Chunk(w.ended[w.given:], prefetchKeys) {
		prepare(some)
		for _, r := range some {
			w.given++
			if err := give(r); err != nil {
				return err
			}
		}
	}
	if clear(w.ended); cap(w.ended) > keptEnded {
		w.ended, w.given = nil, 0
	}
	return nil
}

// reset empties the index. All rows up to the given time have been released already. The second argument is true if the
// store has no rows at all.
func (w *releaseIndex) reset(released int64, empty bool) {
	*w = releaseIndex{completeUpTo: released, limit: w.limit, soon: w.soon}
	if empty {
		w.completeUpTo = math.MaxInt64
	}
}

// hold keeps all rows from expiring until Release has returned them.
func (s *core) hold() {
	s.clock.released = NoTime
	s.clock.waiting = &releaseIndex{completeUpTo: NoTime, limit: s.waitingBytes, soon: s.prefetchDue}
}

// waitingBytes returns the memory limit of the index, which is half the limit of the store's cache.
func (s *core) waitingBytes() int64 { return min(s.cacheBytes()/2, expiryqueue.MostBytes) }

// release lets rows up to the time t expire.
func (k *clock) release(t int64) {
	k.released = max(k.released, t)
	k.floor = k.floorOf(k.now.observed)
}

// releaseIfNoneDue lets rows up to the given time expire, if the index shows that none of them waits for Release. It
// reports whether it did.
func (k *clock) releaseIfNoneDue(to int64) bool {
	if to > k.released && (to > k.waiting.completeUpTo || k.waiting.due(to)) {
		return false
	}
	k.release(to)
	return true
}

// releaseAll passes each indexed row that has ended by the given time to the function give. It then calls the function
// scan to release the rows that the index omits. If give fails or panics, the next call continues with the following
// row.
func (k *clock) releaseAll(to int64, hasEnded func(waitingRow) (bool, error), prepare func([]waitingRow), give func(waitingRow) error, scan func(after int64) error) error {
	w := k.waiting
	for w.due(to) {
		if w.given == len(w.ended) {
			if err := w.takeDue(to, k.segment, hasEnded); err != nil {
				return err
			}
		}
		if err := w.giveEnded(prepare, give); err != nil {
			return err
		}
	}
	if after := w.completeUpTo; to > after {
		w.completeUpTo = math.MaxInt64 // the scan adds all later rows to the index
		if err := scan(after); err != nil {
			return err
		}
	}
	k.release(to)
	return nil
}
