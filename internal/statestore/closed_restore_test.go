// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// The next restore begins at the position in the base's header, so the base must have all rows before it.
func TestAStoreThatIsClosedDuringItsRestoreLosesNoRow(t *testing.T) {
	db, err := statestore.Memory().Open("task")
	if err != nil {
		t.Fatal(err)
	}
	base, err := db.Base("s")
	if err != nil {
		t.Fatal(err)
	}
	value, err := serde.Int64.Append(nil, 7)
	if err != nil {
		t.Fatal(err)
	}
	s := statestore.OpenKeyValue("s", serde.String, serde.Int64, base, statestore.Options{})
	if err := errors.Join(s.Restore([]statestore.Change{{Key: []byte("k"), Value: value}}, statestore.Header{Position: 1}), s.Close()); err != nil {
		t.Fatal(err)
	}
	h, _, err := base.Header()
	if err != nil {
		t.Fatal(err)
	}
	again := statestore.OpenKeyValue("s", serde.String, serde.Int64, base, statestore.Options{})
	if v, _, ok, err := again.Get("k"); err != nil || !ok || v != 7 || h.Position != 1 {
		t.Errorf("at position %d the store has %d, %v (%v), want 7 at position 1", h.Position, v, ok, err)
	}
	if err := errors.Join(again.Close(), db.Close()); err != nil {
		t.Error(err)
	}
}
