// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"strings"
	"testing"
)

func TestBareCallsAreMeasuredForEachSizeAndLeaveNoFile(t *testing.T) {
	b, r := &bench{dir: t.TempDir(), scale: 0.025, warm: 1, sides: "none"}, &report{}
	if err := b.brokers(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if text := r.markdown(); strings.Count(text, "| "+bareCalls) != 2 || strings.Contains(text, "| 0 |") {
		t.Errorf("want a row for each size, with rates above 0, have\n%s", text)
	}
	if left, err := os.ReadDir(b.dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestEachWorkOfALoadHasItsOwnMedian(t *testing.T) {
	one, two, three := brokerWork{30, 1}, brokerWork{20, 2}, brokerWork{10, 3}
	got := medianLoad([]brokerLoad{{produce: two, hot: one, cold: three}, {produce: three, hot: two, cold: one}, {produce: one, hot: three, cold: two}})
	if want := (brokerLoad{produce: two, hot: two, cold: two}); got != want {
		t.Errorf("medianLoad = %+v, want %+v", got, want)
	}
}
