// SPDX-License-Identifier: Apache-2.0

// Package connecttest has what tests of connectors share: a broker, workers and servers as processes that can be killed,
// and an output in memory.
package connecttest

import (
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// Rand returns the randomness of a test. Its seed is logged, and SEED= replays it.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	if text := os.Getenv("SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SEED: %v", err)
		}
	}
	t.Logf("SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// Await polls until check returns nil. After three minutes it fails the test with the last error.
func Await(t testing.TB, what string, check func() error) {
	t.Helper()
	end := time.Now().Add(3 * time.Minute)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
		<-time.After(pause)
	}
}

// FreeAddr returns a host:port of the loopback interface that is not in use.
func FreeAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// Program returns the path of a program: on the PATH, in /usr/sbin, or the last match of a pattern. Without it the test
// is skipped, and under CI=true it fails. With -short it is always skipped.
func Program(t testing.TB, name, debianPackage string, patterns ...string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts " + name)
	}
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	for _, pattern := range append(patterns, "/usr/sbin/"+name) {
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	if os.Getenv("CI") == "true" {
		t.Fatalf("%s is missing: apt-get install %s", name, debianPackage)
	}
	t.Skipf("%s is missing: apt-get install %s", name, debianPackage)
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
