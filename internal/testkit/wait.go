// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

// Patience is the real-time limit for a wait that takes seconds on an idle machine. It only serves to end a test that
// hangs.
const Patience = 3 * time.Minute

// Never is a value for timeouts of the code under test, such as a session timeout, that must not expire during a test.
// It is longer than [Patience].
const Never = 4 * Patience

var started = time.Now()

// Virtual reports whether the caller is in a testing/synctest bubble, whose clock begins in the year 2000.
func Virtual() bool { return time.Now().Before(started.Add(-24 * time.Hour)) }

// Limit returns the time limit for a wait, for code that runs in both virtual and real time. It returns its argument in
// a synctest bubble, and [Patience] otherwise.
func Limit(virtual time.Duration) time.Duration {
	if Virtual() {
		return virtual
	}
	return Patience
}

// Until polls a condition until it holds, and fails the test after [Patience]. Use it for state whose changes no
// channel signals.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(Patience); !holds(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for: %s", Patience, what)
		}
	}
}

// FreeAddr returns a loopback address that nothing listens on. Its port is below the ephemeral range, so that no
// outgoing connection can take it first.
func FreeAddr(t testing.TB) string {
	t.Helper()
	for range 100 {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 20_000+rand.IntN(12_000))); err == nil {
			defer l.Close()
			return l.Addr().String()
		}
	}
	t.Fatal("no port is free")
	return ""
}
