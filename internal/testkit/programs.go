// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// packageDir is the test's initial working directory, which is its package's directory.
var packageDir, _ = os.Getwd()

// Root returns the root directory of the repository.
func Root() string {
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "internal", "testkit")); err == nil {
			return dir
		}
	}
	panic("the test has begun outside the repository, in " + packageDir)
}

// Tags returns the build tags of the running test, as the flag -tags takes them.
func Tags() string {
	info, _ := debug.ReadBuildInfo()
	for _, s := range info.Settings {
		if s.Key == "-tags" {
			return s.Value
		}
	}
	return ""
}

// Program returns the path of an installed program. It calls [Integration], so the test is skipped in a plain unit test
// run.
func Program(t testing.TB, name string) string {
	t.Helper()
	Integration(t)
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, err)
	}
	return path
}

// Missing skips a test that lacks a program, and fails it under CI=true.
func Missing(t testing.TB, why error) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(why)
	}
	t.Skip(why)
}

// Command builds the millrace command with [Build] and returns its path.
func Command(t testing.TB) string {
	t.Helper()
	return Build(t, "cmd/millrace")
}

// Build builds the program in dir, a path from the repository root, and returns the binary's path. It uses the test's
// build tags. The binary goes into bin/test, where the tests of all packages can share it, because the go command does
// not rewrite a binary that is up to date. With -short the test is skipped.
func Build(t testing.TB, dir string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("it builds a program: not with -short")
	}
	path, err := TryBuild(dir)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// built holds the paths of the programs that this process has built, by directory.
var built = struct {
	sync.Mutex
	paths map[string]string
}{paths: map[string]string{}}

// TryBuild is like [Build], but returns an error, for use in TestMain.
func TryBuild(dir string) (string, error) {
	built.Lock()
	defer built.Unlock()
	if path, ok := built.paths[dir]; ok {
		return path, nil
	}
	path := filepath.Join(Root(), "bin", "test", Tags(), filepath.Base(dir))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	unlock, err := kafkanode.Lock(path + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	out, err := exec.Command("go", "build", "-C", filepath.Join(Root(), dir), "-buildvcs=false", "-tags", Tags(), "-o", path).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", dir, err, out)
	}
	built.paths[dir] = path
	return path, nil
}
