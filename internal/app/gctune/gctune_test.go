// SPDX-License-Identifier: Apache-2.0

package gctune_test

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/millrace/millrace/internal/app/gctune"
)

func gogc() uint64 {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// settled returns GOGC once the cleanups of several cycles have run.
func settled() uint64 {
	for range 5 {
		done := make(chan struct{})
		runtime.AddCleanup(new(*byte), func(done chan struct{}) { close(done) }, done)
		runtime.GC()
		<-done
	}
	return gogc()
}

func TestOnlyAHeapThatIsSmallOrFullOfPointersGetsFourTimesItsSize(t *testing.T) {
	t.Setenv("GOGC", "")
	defer gctune.Tune()()
	for _, c := range []struct {
		name        string
		heap        func() any
		least, most uint64
	}{
		{"128 MiB of bytes", func() any { return make([]byte, 128<<20) }, 32, 37},
		{"512 MiB of bytes", func() any { return make([]byte, 512<<20) }, 25, 25},
		{"128 MiB of pointers", func() any { return make([]*byte, 16<<20) }, 380, 400},
		{"64 MiB of bytes", func() any { return make([]byte, 64<<20) }, 90, 100},
		{"nothing", func() any { return nil }, 400, 400},
	} {
		heap := c.heap()
		if got := settled(); got < c.least || got > c.most {
			t.Errorf("with %s GOGC is %d, want %d to %d", c.name, got, c.least, c.most)
		}
		runtime.KeepAlive(heap)
	}
}

func TestStopRestoresTheCollectorForGood(t *testing.T) {
	t.Setenv("GOGC", "")
	before := gogc()
	gctune.Tune()()
	heap := make([]byte, 200<<20)
	if got := settled(); got != before {
		t.Errorf("GOGC is %d, and was %d", got, before)
	}
	runtime.KeepAlive(heap)
}

func TestGOGCOfTheEnvironmentStays(t *testing.T) {
	t.Setenv("GOGC", "77")
	before := gogc()
	defer gctune.Tune()()
	heap := make([]byte, 200<<20)
	if got := settled(); got != before {
		t.Errorf("GOGC is %d, and was %d", got, before)
	}
	runtime.KeepAlive(heap)
}

func TestTheLimitStaysAboveALiveHeapThatHasOutgrownIt(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	limit := func() int64 { settled(); return debug.SetMemoryLimit(-1) >> 20 }
	before, stop := limit(), gctune.Limit(64<<20)
	heap := make([]byte, 200<<20)
	if got := limit(); got < 250 || got > 260 {
		t.Errorf("with 200 MiB the limit is %d MiB", got)
	}
	runtime.KeepAlive(heap)
	if got := limit(); got != 64 {
		t.Errorf("without them it is %d MiB", got)
	}
	stop()
	t.Setenv("GOMEMLIMIT", "1GiB")
	defer gctune.Limit(64 << 20)()
	if got := limit(); got != before {
		t.Errorf("after stop, and with GOMEMLIMIT, it is %d MiB; it was %d", got, before)
	}
}

func TestSettingsThatTheProgramMakesLaterStay(t *testing.T) {
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetGCPercent(int(gogc()))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	stopTune, stopLimit := gctune.Tune(), gctune.Limit(64<<20)
	debug.SetGCPercent(555)
	debug.SetMemoryLimit(3 << 30)
	check := func(when string) {
		t.Helper()
		if percent, limit := settled(), debug.SetMemoryLimit(-1); percent != 555 || limit != 3<<30 {
			t.Errorf("%s GOGC is %d and the limit %d, want the program's 555 and 3 GiB", when, percent, limit)
		}
	}
	check("after some cycles")
	stopTune()
	stopLimit()
	check("after stop")
}
