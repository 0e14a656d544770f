// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// oneStore is a task that has nothing but a store.
type oneStore struct {
	plan.Env
	store state.Core
}

func (e oneStore) Store(string) state.Core { return e.store }

func TestTheFirstLookupInANewTableBeyondTheCacheReadsNoBase(t *testing.T) {
	db, err := state.Memory().Open("task")
	if err != nil {
		t.Fatal(err)
	}
	base := &readBase{}
	if base.Base, err = db.Base("rows"); err != nil {
		t.Fatal(err)
	}
	s := state.OpenKeyValue("rows", serde.Int64, serde.String, base, state.Options{CacheBytes: 1 << 20, ApplyBytes: 700 << 10})
	rows := storeRows[int64, string]("rows")(oneStore{store: s})
	const value = "twenty bytes of text"
	for n := range int64(16_000) {
		if err = s.Put(n, value, 1); n%1000 == 999 {
			l, sealing := s.Seal()
			err = errors.Join(err, sealing, s.Commit(l, state.Header{}))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	before := base.reads
	if row, _, err := rows(0); row.Value != value || err != nil || base.reads > before {
		t.Errorf("got %v, %v, with %d reads of the base", row, err, base.reads-before)
	}
}
