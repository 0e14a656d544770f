// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"os"
	"runtime"
	"testing"
	"time"
)

func TestPercentileIsTheNearestRank(t *testing.T) {
	var sorted []time.Duration
	for i := range time.Duration(200) {
		sorted = append(sorted, i+1)
	}
	for _, tc := range []struct {
		n, p int
		want time.Duration
	}{{0, 50, 0}, {1, 99, 1}, {3, 50, 2}, {4, 50, 2}, {10, 99, 10}, {200, 99, 198}} {
		if got := Percentile(sorted[:tc.n], tc.p); got != tc.want {
			t.Errorf("p%d of 1 to %d = %d, want %d", tc.p, tc.n, got, tc.want)
		}
	}
}

func TestAMeterCountsOnlyTheCPUTimeSinceItsStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("benchmarks run on Linux")
	}
	m := Meter{Engine: os.Getpid(), Broker: os.Getpid()}
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	engine, broker, err := m.Stop()
	if err != nil {
		t.Fatal(err)
	}
	whole, err := Used(os.Getpid())
	if err != nil || engine.Peak < 1<<20 || broker.CPU <= 0 || engine.CPU > whole.CPU-m.before[0].CPU {
		t.Errorf("engine = %+v, broker = %+v, since the process began: %+v, %v", engine, broker, whole, err)
	}
}
