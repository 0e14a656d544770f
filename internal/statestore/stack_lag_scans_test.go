// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"testing"
)

func TestBuffersAreMergedEarlyIfScansSpendMoreOnThem(t *testing.T) {
	for scans, want := range map[int]int{0: 6, 5: 6, 500: 2} {
		s, l := filled(t, 20_000)
		for commit := range 6 {
			if err := s.Commit(l, Header{}); err != nil {
				t.Fatal(err)
			}
			for i := range 100 {
				_ = s.Put(fmt.Sprint(i), commit, 0)
			}
			for range scans {
				_ = s.Prefix([]byte("77"), Forward).Close()
			}
			l, _ = s.Seal()
		}
		if s.c.committed != want {
			t.Errorf("with %d scans per commit there are %d layers, want %d", scans, s.c.committed, want)
		}
	}
}
