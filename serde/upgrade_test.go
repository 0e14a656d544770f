// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/serde"
)

func ExampleUpgrade() {
	type TotalV1 struct{ Euros int64 }
	type Total struct{ Cents int64 }
	before, _ := serde.For[TotalV1]()
	totals := serde.Upgrade(func(old TotalV1) Total { return Total{Cents: 100 * old.Euros} })

	old, _ := before.Encode(TotalV1{Euros: 3})
	now, _ := totals.Encode(Total{Cents: 350})
	fmt.Println(totals.Decode(old))
	fmt.Println(totals.Decode(now))
	// Output:
	// {300} <nil>
	// {350} <nil>
}

func TestAnUpgradeHasItsStoredFormAndAllocatesNothing(t *testing.T) {
	s := serde.Upgrade(func(n int8) int16 { return int16(n) })
	b, _ := s.Encode(7)
	if got, want := fmt.Sprintf("%s %x", s.Name, b), "upgrade{{int8#84222325 | int16}} c1f5edf2f5f0e7f2020007"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if n := testing.AllocsPerRun(10, func() {
		b, _ = s.Append(b[:0], 7)
		_, _ = s.Decode(b)
		_, _ = s.Decode(b[:1])
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestUpgradesThatFail(t *testing.T) {
	errOf := func(_ any, err error) error { return err }
	v2 := serde.Upgrade(strings.ToUpper)
	later, _ := v2.Then(strings.ToLower).Encode("a")
	for says, err := range map[string]error{
		"it has version 3":       errOf(v2.Decode(later)),
		"panicked: no":           errOf(serde.Upgrade(func(string) string { panic("no") }).Decode([]byte{})),
		"returned a null":        errOf(serde.Upgrade(func(string) *struct{ N int } { return nil }).Decode([]byte{})),
		"needs a function":       serde.Upgrade[string, string](nil).Err,
		"no encoding":            serde.Upgrade(func(chan int) string { return "" }).Err,
		"already has an upgrade": serde.UpgradeWith(serde.String, strings.ToLower, v2).Err,
	} {
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}
