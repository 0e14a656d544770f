// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

func TestTheValuesOfAListAreNotReadOneByOne(t *testing.T) {
	s := statestore.OpenList("s", serde.String, serde.Int, bases(t), statestore.Options{})
	for n := range 200 {
		noError(t, s.Append("k", n, 0))
	}
	commit(t, s, 1)
	core := statestore.CoreOf(s)
	noError(t, core.Flush())
	core.Shrink(0)
	_, _, _, err := s.At("k", 70)
	before, next := core.Misses().Single, 0
	noError(t, err, s.Each("k", func(n int, _ int64) error {
		if next++; n != next-1 {
			t.Fatalf("value %d is %d", next-1, n)
		}
		return nil
	}))
	if single := core.Misses().Single - before; next != 200 || single > 0 {
		t.Errorf("%d of %d values were read alone", single, next)
	}
}
