// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// ridesInstances is the number of generic instances that examples/rides compiled when it was last recorded.
const ridesInstances = 4856

// instance matches a line of "go tool nm" for a function or closure that is compiled for a shape.
var instance = regexp.MustCompile(`(?m)^ *[0-9a-f]+ [Tt] .*go\.shape\.`)

// A program compiles its generic instances again after each change, so their number decides how long its author waits.
func TestTheGenericInstancesOfRidesHaveNotGrown(t *testing.T) {
	if testing.Short() {
		t.Skip("it compiles a program: not with -short")
	}
	t.Parallel()
	const rides = "github.com/millrace/millrace/examples/rides"
	// Inlining would copy closures.
	archive := goOutput(t, "list", "-buildvcs=false", "-tags", testkit.Tags(), "-gcflags", rides+"=-l -dwarf=false", "-export", "-f", "{{.Export}}", rides)
	n := len(instance.FindAllString(goOutput(t, "tool", "nm", archive), -1))
	t.Logf("examples/rides compiles %d generic instances; ridesInstances = %d", n, ridesInstances)
	switch {
	case n >= ridesInstances*5/4:
		t.Errorf("they have grown by a quarter: move code that needs no type parameter out of generic types and functions. To list them: go tool nm %s", archive)
	case n < ridesInstances*3/4:
		t.Error("they have shrunk by a quarter: record the new number")
	}
}

func goOutput(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v", args[0], err)
	}
	return strings.TrimSpace(string(out))
}
