// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

func (l *loaded) readAll() {
	it, err := l.Iterate(nil, nil, statestore.Forward)
	l.must(err)
	for it.Next() {
		_, _ = it.Key(), it.Value()
	}
	l.must(it.Close())
}

func TestReadsAllocateNothingForARow(t *testing.T) {
	l := newLoaded(t)
	l.load(1)
	keys := l.keys()
	for name, read := range map[string]func(){"a scan": l.readAll, "a lookup": func() { l.must(l.MultiGet(keys, func(int, []byte, bool) {})) }} {
		if n := int(testing.AllocsPerRun(3, read)); n > len(keys)/10 {
			t.Errorf("%s of %d rows allocates %d times", name, len(keys), n)
		}
	}
}

func TestALookupReleasesItsBlocksAfterAPanic(t *testing.T) {
	l := newLoaded(t)
	l.load(1)
	before := l.db.shared.cache.GetPinnedUsage()
	defer func() {
		if during, after := recover().(uint64), l.db.shared.cache.GetPinnedUsage(); during <= before || after != before {
			t.Errorf("%d bytes were in use before, %d meanwhile, and %d afterwards", before, during, after)
		}
	}()
	l.must(l.MultiGet(l.keys(), func(int, []byte, bool) { panic(l.db.shared.cache.GetPinnedUsage()) }))
}

func BenchmarkReadRows(b *testing.B) {
	l := newLoaded(b)
	l.loadMany()
	keys := l.keys()
	b.Run("scan", func(b *testing.B) {
		for b.Loop() {
			l.readAll()
		}
	})
	b.Run("lookup", func(b *testing.B) {
		for b.Loop() {
			l.must(l.MultiGet(keys, func(int, []byte, bool) {}))
		}
	})
}
