// SPDX-License-Identifier: Apache-2.0

package fanout

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
)

func plainKey(record []byte) ([]byte, bool, error) { return record, string(record) != "ab", nil }

func randomKey(r *rand.Rand) []byte {
	key := make([]byte, r.IntN(4))
	for i := range key {
		key[i] = "abc"[r.IntN(3)]
	}
	return key
}

func has(s *Subscriber, key []byte) bool {
	return bytes.Compare(key, s.lower) >= 0 && (s.upper == nil || bytes.Compare(key, s.upper) < 0)
}

func randomSubscriber(r *rand.Rand) *Subscriber {
	key := randomKey(r)
	switch r.IntN(4) {
	case 0:
		return NewSubscriber(key, nil)
	case 1:
		return NewSubscriber(nil, key)
	case 2:
		return NewSubscriber(key, append(bytes.Clone(key), 0))
	}
	return NewSubscriber(key, randomKey(r))
}

func TestRangesFindTheSubscribersOfAKey(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var tree ranges
	var all []*Subscriber
	for range 3000 {
		if i := r.IntN(60); i < len(all) {
			tree.remove(all[i])
			all = slices.Delete(all, i, i+1)
		} else {
			all = append(all, randomSubscriber(r))
			tree.add(all[len(all)-1])
		}
		key, want := randomKey(r), 0
		found := tree.find(nil, key)
		for _, s := range all {
			if has(s, key) != slices.Contains(found, s) {
				t.Fatalf("key %q and the range from %q to %q", key, s.lower, s.upper)
			}
			if has(s, key) {
				want++
			}
		}
		if len(found) != want {
			t.Fatalf("found %d subscribers of %q, want %d", len(found), key, want)
		}
	}
}

// A watcher is a subscriber with all that it has got. The value of a record is its partition and its offset.
type watcher struct {
	*Subscriber
	began, at Offsets // at is nil while it has joined
	got       map[int32][]string
}

func (w *watcher) see(records []*kgo.Record) {
	for _, r := range records {
		if _, ok, _ := plainKey(r.Key); ok && has(w.Subscriber, r.Key) {
			w.got[int32(r.Value[0])] = append(w.got[int32(r.Value[0])], string(r.Value))
		}
	}
}

// step takes what there is, or reads the logs by itself if it can't join.
func (w *watcher) step(f *Fanout, logs [][]*kgo.Record) (dropped, refused bool) {
	if w.at == nil {
		select {
		case <-w.Ready():
			d := f.Take(w.Subscriber)
			w.see(d.Records)
			w.at = d.Behind
		default:
		}
		return w.at != nil, false
	}
	missed, ok := f.Join(w.Subscriber, w.at)
	if w.see(missed); ok {
		w.at = nil
		return false, false
	}
	for p, at := range w.at {
		w.see(logs[p][at:])
		w.at[p] = int64(len(logs[p]))
	}
	return false, true
}

func TestASubscriberGetsEachOfItsRecordsOnceAndInOrder(t *testing.T) {
	var drops, refusals int
	for _, seed := range testkit.Seeds(t, 100) {
		r := rand.New(rand.NewPCG(seed, 1))
		limits := Limits{Recent: r.IntN(40 * overhead), Waiting: r.IntN(10 * overhead)}
		f, logs, read := New(plainKey, limits), make([][]*kgo.Record, 3), Offsets{}
		var all []*watcher
		fetch := func(most int64) {
			var batches []Batch
			for _, p := range slices.Sorted(maps.Keys(read)) {
				if end := min(read[p]+most<<p, int64(len(logs[p]))); read[p] < end {
					batches, read[p] = append(batches, Batch{p, logs[p][read[p]:end], end}), end
				}
			}
			if err := f.Add(batches); err != nil {
				t.Fatal(err)
			}
		}
		for range 400 {
			switch p, n := r.IntN(3), r.IntN(20); {
			case n == 0:
				w := &watcher{Subscriber: randomSubscriber(r), at: Offsets{}, got: map[int32][]string{}}
				for ; p < 3; p += 1 + r.IntN(2) {
					w.at[int32(p)] = int64(max(0, len(logs[p])-r.IntN(8)))
				}
				w.began, all = maps.Clone(w.at), append(all, w)
				maps.Copy(read, f.Cover(w.at))
			case n < 4:
				fetch(1)
			case n < 9 && len(all) > 0:
				switch dropped, refused := all[r.IntN(len(all))].step(f, logs); {
				case dropped:
					drops++
				case refused:
					refusals++
				}
			default:
				at := int64(len(logs[p]))
				logs[p] = append(logs[p], &kgo.Record{Key: randomKey(r), Value: strconv.AppendInt([]byte{byte(p)}, at, 10), Offset: at})
			}
		}
		fetch(400)
		for _, w := range all {
			for range 4 {
				w.step(f, logs)
			}
			want := watcher{Subscriber: w.Subscriber, got: map[int32][]string{}}
			for p, at := range w.began {
				want.see(logs[p][at:])
			}
			if !maps.EqualFunc(w.got, want.got, slices.Equal) || w.at != nil {
				t.Fatalf("seed %d: got %q, want %q; behind at %v", seed, w.got, want.got, w.at)
			}
		}
	}
	if drops < 100 || refusals < 100 {
		t.Errorf("only %d subscribers were dropped, and %d refused", drops, refusals)
	}
}

func add(t *testing.T, f *Fanout, offset int64, key string) *kgo.Record {
	t.Helper()
	r := &kgo.Record{Key: []byte(key), Value: []byte("value"), Offset: offset}
	if err := f.Add([]Batch{{0, []*kgo.Record{r}, offset + 1}}); err != nil {
		t.Fatal(err)
	}
	return r
}

func joined(f *Fanout, lower, upper []byte) *Subscriber {
	s := NewSubscriber(lower, upper)
	f.Cover(Offsets{0: 0})
	f.Join(s, Offsets{0: 0})
	return s
}

func TestOnlyTheSubscribersOfAKeyAreWoken(t *testing.T) {
	f := New(plainKey, Limits{1 << 20, 1 << 20})
	its, other, gone := joined(f, []byte("a"), []byte("b")), joined(f, []byte("b"), nil), joined(f, nil, nil)
	f.Leave(gone)
	add(t, f, 0, "a")
	if len(its.Ready()) != 1 || len(other.Ready()) != 0 || len(gone.Ready()) != 0 {
		t.Errorf("woken: %d, %d and %d", len(its.Ready()), len(other.Ready()), len(gone.Ready()))
	}
}

func TestADeliveryTellsWhetherItHasPiledUp(t *testing.T) {
	f := New(plainKey, Limits{1 << 20, 1 << 20})
	s := joined(f, nil, nil)
	clear(add(t, f, 0, "a").Value)
	if d := f.Take(s); d.Piled || string(d.Records[0].Value) != "value" {
		t.Errorf("got %q, piled: %v", d.Records[0].Value, d.Piled)
	}
	add(t, f, 1, "a")
	add(t, f, 2, "a")
	if d := f.Take(s); !d.Piled || len(d.Records) != 2 {
		t.Errorf("got %+v", d)
	}
}

func TestMemoryIsBoundedBesideASubscriberThatTakesNothing(t *testing.T) {
	f := New(plainKey, Limits{Recent: 20 * overhead, Waiting: 10 * overhead})
	s := joined(f, nil, nil)
	for offset := range int64(1000) {
		add(t, f, offset, "a")
	}
	if d := f.Take(s); len(d.Records) != 10 || d.Behind[0] != 10 || len(f.recent) > 5 {
		t.Errorf("%d records wait, the next is %v, and %d batches are kept", len(d.Records), d.Behind, len(f.recent))
	}
}

func TestADamagedKeyIsAnError(t *testing.T) {
	damaged := errors.New("damaged")
	f := New(func([]byte) ([]byte, bool, error) { return nil, false, damaged }, Limits{})
	if err := f.Add([]Batch{{Records: []*kgo.Record{{}}}}); !errors.Is(err, damaged) {
		t.Errorf("got %v", err)
	}
}
