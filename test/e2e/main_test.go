// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

const starts = "test/e2e/testdata/starts"

func TestMain(m *testing.M) {
	if err := os.Chdir(testkit.Root()); err != nil {
		panic(err)
	}
	m.Run()
}

func TestMainTakesItsFlagsAfterTheProgramHasParsedItsOwn(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), testkit.Build(t, starts), "--describe=dot")
	cmd.Env = append(os.Environ(), "START=Main after a parse", "NAME=parsed", "MILLRACE_LISTEN=no address") // without the flag it ends at once
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "digraph") {
		t.Errorf("%v:\n%s", err, out)
	}
}
