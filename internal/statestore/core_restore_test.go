// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// fullBase fails each bulk load of rows, as on a disk that still has space for a header.
type fullBase struct{ statestore.BackingStore }

var errFull = errors.New("no space left")

func (b fullBase) Load(w *statestore.Writes, h statestore.Header) error {
	if w.Len() > 0 {
		return errFull
	}
	return b.BackingStore.Load(w, h)
}

// The next restore begins at the stored position, and would never read the rows again.
func TestAFailedRestoreDoesNotStoreThePositionOfItsRows(t *testing.T) {
	_, base := open(t, state.KeyValue[string, string]("s"), statestore.Options{})
	s := statestore.CoreOf(statestore.OpenKeyValue("s", serde.String, serde.String, fullBase{base}, statestore.Options{RestoreBytes: 1}))
	if err := s.Restore([]statestore.Change{{Key: []byte("k"), Value: []byte("v")}}, statestore.Header{Position: 1}); !errors.Is(err, errFull) {
		t.Fatalf("the restore ends with %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if h, _, err := base.Header(); h.Position != 0 || err != nil {
		t.Errorf("the store has no rows, and the position %d: %v", h.Position, err)
	}
}
