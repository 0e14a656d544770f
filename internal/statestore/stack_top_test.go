// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

func TestOnlyKeysUpToTheGreatestAreLookedForInTheBase(t *testing.T) {
	earlier, memory := open(t, state.KeyValue[string, string]("s"), statestore.Options{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(earlier.Put("b", "stored", 0))
	commit(t, earlier, 1)
	must(earlier.Flush())

	base := &countedBase{BackingStore: memory}
	s := statestore.OpenKeyValue("s", serde.String, serde.String, base, statestore.Options{RestoreBytes: 1 << 10})
	defer s.Close()
	// check looks for the greatest key, and for the one after it.
	check := func(greatest, want string) {
		t.Helper()
		s.Shrink(0)
		if got, _, _, err := s.Get(greatest); got != want || err != nil {
			t.Errorf("Get(%q) = %.20q, %v; want %.20q", greatest, got, err, want)
		}
		sc := s.Prefix([]byte(greatest), statestore.Forward)
		if !sc.Next() || sc.Value() != want || sc.Close() != nil {
			t.Errorf("a scan does not find %q: %v", greatest, sc.Err())
		}
		before := base.reads
		if _, _, ok, err := s.Get(greatest + "\x00"); ok || err != nil || s.Prefix([]byte(greatest+"\x00"), statestore.Forward).Next() {
			t.Errorf("a key after %q is found (%v)", greatest, err)
		}
		if base.reads != before {
			t.Errorf("a key after %q costs %d reads of the base", greatest, base.reads-before)
		}
	}
	check("b", "stored")

	must(s.Put("c", "put", 0))
	commit(t, s, 2)
	must(s.Flush())
	check("c", "put")

	// A short restore is loaded at its end, a long one on the way.
	for i, value := range []string{"short", string(make([]byte, 2<<10))} {
		key := string(rune('d' + i))
		must(s.Restore([]statestore.Change{{Key: []byte(key), Value: []byte(value)}}, statestore.Header{Position: int64(3 + i)}))
		must(s.Restored())
		must(s.Flush())
		check(key, value)
	}
}
