// SPDX-License-Identifier: Apache-2.0

package state_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open opens the store of a handle as the engine does, and returns it with its format fingerprint.
func open[S state.Store](t *testing.T, h state.Handle[S]) (S, string) {
	t.Helper()
	db, err := statestore.BackendOf(state.Memory()).Open("task")
	must(t, err)
	base, err := db.Base(h.Name())
	must(t, err)
	core, err := statestore.DefinitionOf(h).Open(base, statestore.Options{})
	must(t, err)
	t.Cleanup(func() { must(t, errors.Join(core.Close(), db.Close())) })
	return statestore.Bound[S](core), core.Serdes()
}

func TestOptionsAndSerdesReachTheFingerprint(t *testing.T) {
	plain, other := state.KeyValue[string, string]("s"), serde.String
	other.Name = "other"
	_, changed := open(t, plain.Keys(other))
	_, unchanged := open(t, plain)
	_, lists := open(t, state.List[string, string]("s").Values(other))
	_, windows := open(t, state.Window[string, int64]("s", state.WindowOptions{Size: 10, Retention: 600_000, Duplicates: true, ByTime: true}))
	_, sessions := open(t, state.Session[string, int64]("s", state.SessionOptions{Gap: 7, Retention: 600_000}))
	got, want := []string{changed, unchanged, lists, windows, sessions}, []string{
		"other,string", "string,string", "string,other",
		"string,int64,size=10,segment=300000,duplicates,bytime", "string,int64,gap=7,segment=300000",
	}
	if !slices.Equal(got, want) {
		t.Errorf("fingerprints are %q, want %q", got, want)
	}
}

func TestAScanRunsInTheGivenOrder(t *testing.T) {
	s, _ := open(t, state.KeyValue[int64, string]("s"))
	for key := range int64(4) {
		must(t, s.Put(key, "v", 0))
	}
	for order, want := range map[state.Order][]int64{state.Forward: {1, 2, 3}, state.Backward: {3, 2, 1}} {
		var got []int64
		sc := s.Range(opt.Some[int64](1), opt.None[int64](), order)
		for key := range sc.Seq() {
			got = append(got, key)
		}
		if must(t, sc.Err()); !slices.Equal(got, want) {
			t.Errorf("backward %t: keys are %v, want %v", order, got, want)
		}
	}
}

func TestAZeroHandleIsAnError(t *testing.T) {
	_, err := statestore.DefinitionOf(state.KV[string, string]{}.Keys(serde.String)).Open(nil, statestore.Options{})
	if err == nil || !strings.Contains(err.Error(), "zero value") {
		t.Errorf("Open: %v, want an error about the zero value", err)
	}
}

func TestAUsersOwnBackendIsAnError(t *testing.T) {
	type wrapped struct{ state.Backend }
	_, err := statestore.BackendOf(wrapped{state.Memory()}).Open("task")
	if err == nil || !strings.Contains(err.Error(), "not a supported backend") {
		t.Errorf("Open: %v, want an error about the backend", err)
	}
}
