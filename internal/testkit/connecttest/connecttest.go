// SPDX-License-Identifier: Apache-2.0

// Package connecttest has shared helpers for connector tests. It provides a broker and an in-memory output, and runs
// workers and database servers as processes that can be killed.
package connecttest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/testkit"
)

// Await polls until check returns nil. After three minutes it fails the test with the last error.
func Await(t testing.TB, what string, check func() error) {
	t.Helper()
	end := time.Now().Add(3 * time.Minute)
	delays := backoff.Exponential{First: 5 * time.Millisecond, Max: 200 * time.Millisecond}
	for try := 1; ; try++ {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
		<-time.After(delays.Delay(try))
	}
}

// Program is like [testkit.Program], but searches more places. After the PATH it tries the glob patterns, taking the
// last match, and then /usr/sbin.
func Program(t testing.TB, name, debianPackage string, patterns ...string) string {
	t.Helper()
	testkit.Integration(t)
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	for _, pattern := range append(patterns, "/usr/sbin/"+name) {
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	testkit.Missing(t, fmt.Errorf("%s is missing: apt-get install %s", name, debianPackage))
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
