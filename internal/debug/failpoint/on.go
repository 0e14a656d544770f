// SPDX-License-Identifier: Apache-2.0

//go:build failpoint

package failpoint

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"
)

// Enabled is true in builds with failpoints.
const Enabled = true

// A Name identifies a failpoint.
type Name string

var hits atomic.Int64 // of the failpoint that FAILPOINT names

// Hit kills the process if FAILPOINT selects this failpoint and this hit.
func Hit(n Name) {
	name, nth, _ := strings.Cut(os.Getenv("FAILPOINT"), ":")
	if name != string(n) {
		return
	}
	want, err := strconv.ParseInt(nth, 10, 64)
	if err != nil {
		want = 1
	}
	if hits.Add(1) != want {
		return
	}
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		os.Exit(137) // the shell's status for SIGKILL; files are not flushed either way
	}
	select {} // wait for the signal
}
