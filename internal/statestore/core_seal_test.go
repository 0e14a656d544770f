// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

func TestABufferOfNewRowsHasLittleSpareRoom(t *testing.T) {
	type total struct{ Of string }
	const rows, keyBytes, valueBytes = 1000, 200, len(`{"Of":"all"}`)
	s := statestore.OpenKeyValue("s", serde.String, serde.JSON[total](), bases(t), statestore.Options{ApplyBytes: 1})
	for round := range 3 {
		for i := range rows {
			if err := s.Put(fmt.Sprintf("%0*d", keyBytes, round*rows+i), total{"all"}, 0); err != nil {
				t.Fatal(err)
			}
		}
		l, err := s.Seal()
		if err != nil {
			t.Fatal(err)
		}
		if buffer, _ := s.Bytes(); buffer > int64(rows*(keyBytes+valueBytes+48)) {
			t.Errorf("round %d: a row of %d bytes takes %d in its layer", round, keyBytes+valueBytes, buffer/rows)
		}
		if err := s.Commit(l, statestore.Header{}); err != nil {
			t.Fatal(err)
		}
	}
}
