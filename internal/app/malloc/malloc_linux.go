// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package malloc

/*
// C23, by the name that the GCC of Go's container images knows too.
#cgo CFLAGS: -std=c2x
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>

enum { arena_max = M_ARENA_MAX, mmap_threshold = M_MMAP_THRESHOLD, trim_threshold = M_TRIM_THRESHOLD };

static void set(int param, int value) { mallopt(param, value); }
static void trim() { malloc_trim(0); }
#else
enum { arena_max, mmap_threshold, trim_threshold };

static void set(int, int) {}
static void trim() {}
#endif
*/
import "C"

import (
	"os"
	"strings"
	"sync"
	"time"
)

// trimEvery is the interval at which the free gaps between allocated blocks are returned to the system. Without
// trimming, such gaps were seen to take a third of malloc's memory. A trim takes some milliseconds, during which
// allocations block.
const trimEvery = 10 * time.Second

// Tune changes glibc's malloc in three ways:
//
//   - Large blocks go back to the system as soon as they are freed. By default glibc raises its threshold for "large"
//     up to 32 MiB, and a cache of 96 MiB was then seen to take 250 MiB.
//   - Free gaps go back every trimEvery, until stop is called.
//   - No more arenas are created, because each arena has its own gaps.
//
// MALLOC_ARENA_MAX, MALLOC_MMAP_THRESHOLD_, MALLOC_TRIM_THRESHOLD_ and GLIBC_TUNABLES in the environment take
// precedence. Other C libraries are left alone.
func Tune() (stop func()) {
	if strings.Contains(os.Getenv("GLIBC_TUNABLES"), "glibc.malloc.") {
		return func() {}
	}
	for _, p := range []struct {
		env          string
		param, value C.int
	}{
		{"MALLOC_ARENA_MAX", C.arena_max, 1},
		{"MALLOC_MMAP_THRESHOLD_", C.mmap_threshold, 32 << 10},
		{"MALLOC_TRIM_THRESHOLD_", C.trim_threshold, 1 << 20},
	} {
		if _, ok := os.LookupEnv(p.env); !ok {
			C.set(p.param, p.value)
		}
	}
	done := make(chan struct{})
	var trimmer sync.WaitGroup
	trimmer.Go(func() {
		for tick := time.Tick(trimEvery); ; {
			select {
			case <-tick:
				C.trim()
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		trimmer.Wait()
	}
}
