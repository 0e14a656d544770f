// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
)

func TestEachWorkOfALoadHasItsOwnMedian(t *testing.T) {
	one, two, three := brokerWork{30, 1}, brokerWork{20, 2}, brokerWork{10, 3}
	got := medianLoad([]brokerLoad{{produce: two, hot: one, cold: three}, {produce: three, hot: two, cold: one}, {produce: one, hot: three, cold: two}})
	if want := (brokerLoad{produce: two, hot: two, cold: two}); got != want {
		t.Errorf("medianLoad = %+v, want %+v", got, want)
	}
}
