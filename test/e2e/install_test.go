// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// The README's lines install the command from this repository's last commit, which has no tag.
func TestReadmeInstallsTheCommand(t *testing.T) {
	testkit.Program(t, "git")
	t.Parallel()
	bin := t.TempDir()
	s := service{t: t, dir: t.TempDir(), env: append(gettingThisModule(t), "GOBIN="+bin)}
	install := commandLine(t, "README.md", "git clone") + "\n" + commandLine(t, "README.md", "go install")
	if !testkit.Long() {
		s.run("export GOFLAGS=-n; " + install) // resolves all modules and packages, and compiles none
		return
	}
	s.run(install)
	s.run(filepath.Join(bin, "millrace") + " --help")
}
