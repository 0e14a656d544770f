// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// The first program of the README imports neither state nor ktable. See docs/internals/decisions/generic-methods.md.
func TestAProgramCompilesItsOwnStoresAndInlinesTheirHelpers(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles a program")
	}
	const hello = "github.com/millrace/millrace/examples/hello"
	archive := goOutput(t, "list", "-tags", testkit.Tags(), "-gcflags", hello+"=-dwarf=false", "-export", "-f", "{{.Export}}", hello) // with inlining
	symbols := goOutput(t, "tool", "nm", archive)
	if !strings.Contains(symbols, "state.(*core[go.shape.int64]).cell\n") {
		t.Fatal("the symbols lack the store of the count")
	}
	for _, foreign := range []string{"state.(*core[go.shape.[]uint8])", "tidwall/btree.", "state.(*KeyValueStore[go.shape.int64,"} {
		if strings.Contains(symbols, foreign) {
			t.Errorf("the program compiles %s: a type that it uses leads to that", foreign)
		}
	}
	for _, helper := range []string{"state.(*arena).at", "state.(*warmth).lookedUp", "internal/flow.Place.Enter", "internal/plan.OwnHeaders", "internal/plan.(*Clock).See"} {
		if strings.Contains(symbols, " U github.com/millrace/millrace/"+helper+"\n") {
			t.Errorf("the program calls %s, which none of its imports has inlined", helper)
		}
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
