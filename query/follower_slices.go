// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/statestore"
)

// errUncommitted says that the owner of a task has not applied a commit that is already in the changelog.
var errUncommitted = errors.New("the store is behind its changelog")

// A changedKey is a key of a store of slices, with the windows that some changelog records have changed.
type changedKey struct {
	key       []byte
	partition int32
	offset    int64      // of the last record
	starts    [][2]int64 // the first and last window of each record
}

// emitSlices is emit for a store of slices. Its changelog shows which windows have changed, but not their results. So
// these are read from the store, and may include later commits.
func (w *follower) emitSlices(ctx context.Context, store *statestore.WindowCore, records []*kgo.Record) (on bool, err error) {
	keys, err := w.changedKeys(store, records)
	if err != nil {
		return false, err
	}
	for _, k := range keys {
		changes, err := w.feed.source.windowsOf(ctx, store, k)
		if err != nil {
			return false, err
		}
		for _, c := range changes {
			if on, err := w.each(c); !on {
				return false, err
			}
		}
	}
	return true, nil
}

// changedKeys groups the records that change wanted windows by key.
func (w *follower) changedKeys(store *statestore.WindowCore, records []*kgo.Record) (keys []*changedKey, _ error) {
	type keyIn struct {
		key       string
		partition int32
	}
	anyTime, known := w.span, map[keyIn]*changedKey{}
	anyTime.From, anyTime.To = math.MinInt64, math.MaxInt64
	placeOf := store.Places(anyTime)
	for _, r := range records {
		place, ok, err := placeOf(r.Key)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		key, first, last, err := store.WindowsAt(place)
		if err != nil {
			return nil, err
		}
		if first, last = max(first, w.span.From), min(last, w.span.To); first > last {
			continue
		}
		k := known[keyIn{string(key), r.Partition}]
		if k == nil {
			k = &changedKey{key: append([]byte{}, key...), partition: r.Partition}
			known[keyIn{string(key), r.Partition}], keys = k, append(keys, k)
		}
		k.offset, k.starts = r.Offset, append(k.starts, [2]int64{first, last})
	}
	return keys, nil
}

// windowsOf reads the changed windows of a key, as of its last record or later.
func (s *source) windowsOf(ctx context.Context, store *statestore.WindowCore, k *changedKey) (changes []rawChange, err error) {
	span, o := statestore.Span{First: k.key, Last: k.key, From: math.MaxInt64, To: math.MinInt64}, optionsOf(nil)
	for _, r := range k.starts {
		span.From, span.To = min(span.From, r[0]), max(span.To, r[1])
	}
	err = s.retry(ctx, o, func() error {
		next := changelogs{}
		rows, err := s.openParts(ctx, []int32{k.partition}, wanted{span: span}, o, next)
		if err != nil {
			return err
		}
		defer rows.Close()
		if next[k.partition] <= k.offset {
			return errUncommitted
		}
		for changes = changes[:0]; rows.Next(); {
			_, start, _, err := store.Split(rows.Place())
			if err != nil {
				return err
			}
			if slices.ContainsFunc(k.starts, func(r [2]int64) bool { return r[0] <= start && start <= r[1] }) {
				changes = append(changes, rawChange{bytes.Clone(rows.Place()), append([]byte{}, rows.Value()...), rows.Timestamp(), false})
			}
		}
		return rows.Err()
	})
	return changes, err
}
