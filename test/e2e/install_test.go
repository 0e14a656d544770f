// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// The README's line installs the command from this repository's last commit, which has no tag.
func TestReadmeInstallsTheCommand(t *testing.T) {
	if testing.Short() {
		t.Skip("it clones the repository")
	}
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is missing: apt-get install git")
	}
	t.Parallel()
	bin := t.TempDir()
	s := service{t: t, dir: t.TempDir(), env: append(gettingThisModule(t), "GOBIN="+bin)}
	install := commandLine(t, "README.md", "go install")
	if !testkit.Long() {
		s.run("export GOFLAGS=-n; " + install) // resolves all modules and packages, and compiles none
		return
	}
	s.run(install)
	s.run(filepath.Join(bin, "millrace") + " --help")
}
