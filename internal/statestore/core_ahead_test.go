// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// sweptBase counts the passes in key order that its batched reads make.
type sweptBase struct {
	statestore.BackingStore
	last         []byte
	passes, keys int
	err          error
}

func (b *sweptBase) MultiGet(keys [][]byte, each func(int, []byte, bool)) error {
	if b.err != nil {
		return b.err
	}
	for _, key := range keys {
		if b.keys++; bytes.Compare(key, b.last) < 0 {
			b.passes++
		}
		b.last = bytes.Clone(key)
	}
	return b.BackingStore.MultiGet(keys, each)
}

// A backlog is a store whose rows are all in the base, and their keys in mixed order.
type backlog struct {
	*statestore.KeyValueStore[[]byte, []byte]
	base *sweptBase
	keys [][]byte
}

func newBacklog(t *testing.T, keys, valueBytes int) backlog {
	t.Helper()
	b := backlog{base: &sweptBase{BackingStore: bases(t)}}
	b.KeyValueStore = statestore.OpenKeyValue("s", serde.Bytes, serde.Bytes, b.base, statestore.Options{CacheBytes: 1, ApplyBytes: 1})
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(keys) {
		key := []byte(coldKey(i))
		b.keys = append(b.keys, key)
		noError(t, b.Put(key, append(make([]byte, valueBytes), key...), 0))
	}
	commit(t, b, 1)
	b.Shrink(0)
	return b
}

// each calls fn for each key, after hints as the engine gives them.
func (b backlog) each(fn func(i int, key []byte)) { b.inTurn(1, fn) }

func (b backlog) read(t *testing.T, key []byte) {
	t.Helper()
	if v, _, _, err := b.Get(key); err != nil || !bytes.HasSuffix(v, key) {
		t.Fatalf("key %s has %.20q: %v", key, v, err)
	}
}

func TestABacklogIsReadInFewPassesOverTheBase(t *testing.T) {
	b := newBacklog(t, 20_000, 0)
	b.each(func(_ int, key []byte) { b.read(t, key) })
	if m := b.Misses(); b.base.passes > 15 || m != (statestore.Misses{Batched: 20_000 - 128, Single: 128}) || b.base.keys != int(m.Batched) {
		t.Errorf("%d keys were read in %d passes, for %+v", b.base.keys, b.base.passes, m)
	}
}

func TestLargeValuesAreReadAheadWithinTheLimit(t *testing.T) {
	b, most := newBacklog(t, 5000, 1000), int64(0)
	b.each(func(_ int, key []byte) {
		b.read(t, key)
		_, cached := b.Bytes()
		most = max(most, cached)
	})
	if m := b.Misses(); most < 200<<10 || most > 400<<10 || m.Batched < 4500 || b.base.keys > 5000 {
		t.Errorf("%d bytes were cached, and %d keys read, for %+v", most, b.base.keys, m)
	}
	b.Shrink(0)
	if _, cached := b.Bytes(); cached > 0 {
		t.Errorf("%d bytes are left after Shrink", cached)
	}
}

func TestReadingAheadEndsWhenTheHintsGoWrong(t *testing.T) {
	b := newBacklog(t, 20_000, 0)
	b.each(func(i int, key []byte) {
		if i < 1000 || i%2 == 0 {
			b.read(t, key)
		}
	})
	if b.base.keys > 3000 {
		t.Errorf("%d keys were read ahead, after 1000 right hints", b.base.keys)
	}
}

func TestKeysAreReadAloneAfterAFailedReadAhead(t *testing.T) {
	b := newBacklog(t, 1000, 0)
	b.base.err = errors.New("no answer")
	b.each(func(_ int, key []byte) { b.read(t, key) })
}

// Keys come again, and are set or removed unread. Commits write them to the base and the cache forgets them, while the list has
// their old values.
func TestLookupsSeeWritesThatCameAfterTheReadAhead(t *testing.T) {
	testkit.Sequential(t)
	b, model, rnd := newBacklog(t, 8000, 0), map[string][]byte{}, rand.New(rand.NewPCG(3, 4))
	for _, key := range b.keys {
		model[string(key)] = key
	}
	for range 30_000 {
		b.keys = append(b.keys, b.keys[rnd.IntN(8000)])
	}
	commits := int64(1)
	b.inTurn(2, func(i int, key []byte) {
		if v, _, ok, err := b.Get(key); err != nil || ok != (model[string(key)] != nil) || !bytes.Equal(v, model[string(key)]) {
			t.Fatalf("lookup %d: key %s has %q, want %q: %v", i, key, v, model[string(key)], err)
		}
		if rnd.IntN(8) == 0 {
			key = b.keys[(i+rnd.IntN(500))%len(b.keys)]
		}
		if rnd.IntN(5) == 0 {
			delete(model, string(key))
			noError(t, b.Delete(key, 0))
		} else {
			model[string(key)] = []byte(coldKey(i))
			noError(t, b.Put(key, model[string(key)], 0))
		}
		if i%100 == 0 {
			commits++
			commit(t, b, commits)
		}
	})
	if m := b.Misses(); m.Batched < m.Single {
		t.Errorf("few keys were read ahead: %+v", m)
	}
}

// inTurn calls fn for each key, as if the keys were spread over so many inputs, each with its warmer.
func (b backlog) inTurn(inputs int, fn func(i int, key []byte)) {
	n, warmers := len(b.keys)/inputs, make([]statestore.Prefetcher, inputs)
	for in := range warmers {
		warmers[in] = b.Prefetcher()
	}
	for i := range n {
		for in, warm := range warmers {
			keys := b.keys[in*n:][:n]
			if end := min(i+64, n); i%64 == 0 {
				warm(keys[i:end], slices.Values(keys[end:]))
			}
			fn(in*n+i, keys[i])
		}
	}
}

func TestEachInputIsReadAheadUnlessItsOwnHintsAreWrong(t *testing.T) {
	b := newBacklog(t, 15_000, 0)
	b.inTurn(3, func(i int, key []byte) {
		if i >= 5000 {
			b.read(t, key)
		}
	})
	if m := b.Misses(); m.Batched < 9500 || b.base.keys != int(m.Batched) {
		t.Errorf("%d keys were read, for %+v", b.base.keys, m)
	}
}

func TestManyInputsShareTheMemoryForReadingAhead(t *testing.T) {
	testkit.Sequential(t)
	b, most := newBacklog(t, 40_000, 200), int64(0)
	b.inTurn(20, func(_ int, key []byte) {
		b.read(t, key)
		_, cached := b.Bytes()
		most = max(most, cached)
	})
	if m := b.Misses(); most > 512<<10 || m.Batched < 10_000 {
		t.Errorf("%d bytes were cached, for %+v", most, m)
	}
}

func TestInputsThatHaveEndedMakeRoomForOthers(t *testing.T) {
	testkit.Sequential(t)
	b := newBacklog(t, 20_000, 0)
	read := func(_ int, key []byte) { b.read(t, key) }
	b.inTurn(8, read)
	b.keys = slices.Repeat(b.keys, 4)
	before := b.Misses().Batched
	if b.each(read); b.Misses().Batched-before < 10_000 {
		t.Errorf("%d lookups of the last input were read ahead", b.Misses().Batched-before)
	}
}

func TestAllHoppingWindowsOfAKeyAreReadAhead(t *testing.T) {
	const keys, windows, advance = 3000, 6, 10
	o := statestore.WindowOptions{Size: windows * advance, Advance: advance}
	s := statestore.OpenWindow("s", serde.String, serde.Int, o, bases(t), statestore.Options{CacheBytes: 1, ApplyBytes: 1})
	var hints [][]byte
	for i := range keys {
		hints = append(hints, []byte(coldKey(i)))
		for w := range windows {
			_, err := s.Put(coldKey(i), int64(w*advance), i+w, 0)
			noError(t, err)
		}
	}
	commit(t, s, 1)
	s.Shrink(0)
	warm := s.Prefetcher()
	for i := range keys {
		if end := min(i+64, keys); i%64 == 0 {
			warm(hints[i:end], slices.Values(hints[end:]))
		}
		for w := range windows {
			if v, _, _, err := s.Get(coldKey(i), int64(w*advance)); err != nil || v != i+w {
				t.Fatalf("window %d of key %d has %d: %v", w, i, v, err)
			}
		}
	}
	if m := s.Misses(); m.Batched < keys*windows*9/10 {
		t.Errorf("few of %d rows were read ahead: %+v", keys*windows, m)
	}
}
