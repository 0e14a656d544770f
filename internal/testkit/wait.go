// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

// Patience bounds a wait in real time for something that takes seconds on an idle machine. It only ends a test that hangs.
const Patience = 3 * time.Minute

// Never is a timeout of the product, such as a session's, that a test must not wait for: it outlasts [Patience].
const Never = 4 * Patience

var started = time.Now()

// Virtual reports whether the caller is in a bubble of testing/synctest, whose clock begins in the year 2000.
func Virtual() bool { return time.Now().Before(started.Add(-24 * time.Hour)) }

// Limit bounds a wait in a helper that runs on both clocks: by virtual in a bubble, and by [Patience] in real time.
func Limit(virtual time.Duration) time.Duration {
	if Virtual() {
		return virtual
	}
	return Patience
}

// Until polls a condition, for state that no channel announces, and fails the test after [Patience].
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

// FreeAddr returns a loopback address at which nothing listens. Its port is below those that the system gives to outgoing
// connections, one of which could take it first.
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
