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
)

// tuned says that the environment leaves malloc to us.
func tuned() bool { return !strings.Contains(os.Getenv("GLIBC_TUNABLES"), "glibc.malloc.") }

func trim() {
	if tuned() {
		C.trim()
	}
}

func tune() {
	if !tuned() {
		return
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
}
