// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestAnOptionOfAnotherTypeIsACompileError(t *testing.T) {
	if testing.Short() {
		t.Skip("it compiles a package: not with -short")
	}
	source, err := os.ReadFile("testdata/mistyped/mistyped.go")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "build", "-gcflags=-e", "./testdata/mistyped").CombinedOutput()
	if err == nil {
		t.Fatal("the package compiles")
	}
	for i, line := range strings.Split(string(source), "\n") {
		rejected := strings.Contains(string(out), fmt.Sprintf("mistyped.go:%d:", i+1))
		if want := strings.HasSuffix(line, "// mistyped"); rejected != want {
			t.Errorf("line %d: rejected = %v, want %v: %s", i+1, rejected, want, strings.TrimSpace(line))
		}
	}
	if t.Failed() {
		t.Logf("the compiler's output:\n%s", out)
	}
}
