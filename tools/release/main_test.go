// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

func TestTheNewestSectionGetsTheVersion(t *testing.T) {
	got, err := nameNewest("# Change log\n\n## Unreleased\n\n- a\n\n## v0.1.0\n", "v0.2.0")
	if want := "# Change log\n\n## Unreleased\n\n## v0.2.0\n\n- a\n\n## v0.1.0\n"; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	for _, log := range []string{"# Change log\n", "## Unreleased\n\n## v0.1.0\n\n- a\n"} {
		if _, err := nameNewest(log, "v0.2.0"); err == nil {
			t.Errorf("%q: no error", log)
		}
	}
}

// clone is a checkout of the last commit, to release from.
func clone(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "clone")
	command(t, "", nil, "git", "-c", "safe.directory=*", "clone", "-q", "../..", dir)
	for _, setting := range []string{"user.name=release", "user.email=release@example.com"} {
		name, value, _ := strings.Cut(setting, "=")
		command(t, dir, nil, "git", "config", name, value)
	}
	return dir
}

func TestReleasesThatCannotBe(t *testing.T) {
	dir := clone(t)
	tested := errors.New("tested")
	for _, tt := range []struct{ version, do, want string }{
		{"0.9.0", "", "is no version"},
		{"v0.9", "", "is no version"},
		{"v0.9.0", "git tag v0.9.0", "v0.9.0 is not above v0.9.0"},
		{"v0.10.0", "true", tested.Error()},
		{"v0.10.0", "echo change >> README.md", "not committed"},
	} {
		if tt.do != "" {
			command(t, dir, nil, "sh", "-c", tt.do)
		}
		err := release{dir: dir, version: tt.version}.prepare(func() error { return tested })
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s after %q: %v; want %q", tt.version, tt.do, err, tt.want)
		}
	}
}

// TestReleasedModulesInstall prepares a release, serves what its tags hold as a module proxy
// does, and installs it in an empty folder.
func TestReleasedModulesInstall(t *testing.T) {
	if os.Getenv("MILLRACE_TIER") != "long" {
		t.Skip("it compiles the module anew: set MILLRACE_TIER=long")
	}
	r := release{dir: clone(t), version: fmt.Sprintf("v0.99.0-test.%d", time.Now().UnixNano())}
	if err := r.prepare(func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	proxy, bin, empty := t.TempDir(), t.TempDir(), t.TempDir()
	serve(t, proxy, mainModule, r.version, r.dir, "")
	for _, dir := range nestedModules {
		serve(t, proxy, mainModule+"/"+dir, r.version, r.dir, dir)
	}
	cache := strings.TrimSpace(command(t, "", nil, "go", "env", "GOMODCACHE"))
	t.Cleanup(func() { forget(t, cache, r.version) })
	others := strings.TrimSpace(command(t, "", nil, "go", "env", "GOPROXY"))
	env := append(os.Environ(), "GOPROXY=file://"+proxy+","+others, "GONOSUMDB="+mainModule+","+mainModule+"/*",
		"GOFLAGS=-modcacherw -ldflags=-w -gcflags="+mainModule+"/...=-l", "GOGC=400", "GOBIN="+bin, "CGO_ENABLED=0")
	command(t, empty, env, "go", "install", mainModule+"/cmd/millrace@"+r.version)
	if got := command(t, empty, nil, filepath.Join(bin, "millrace"), "--version"); !strings.Contains(got, r.version) {
		t.Errorf("millrace --version prints %q, want %s in it", got, r.version)
	}
	command(t, r.dir, nil, "go", "-C", commandDir, "mod", "tidy", "-diff") // the checkout builds the command by itself again
	command(t, empty, env, "go", "mod", "init", "example.com/empty")
	var imports strings.Builder
	get := []string{"get"} // at once: a later go get that raises a shared dependency leaves its sum out
	for _, dir := range slices.DeleteFunc(slices.Clone(nestedModules), func(dir string) bool { return dir == commandDir }) {
		get = append(get, mainModule+"/"+dir+"@"+r.version)
		fmt.Fprintf(&imports, "import _ %q\n", mainModule+"/"+dir)
	}
	if err := os.WriteFile(filepath.Join(empty, "main.go"), []byte("package main\n\n"+imports.String()+"\nfunc main() {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	command(t, empty, env, "go", get...)
	command(t, empty, env, "go", "build", ".")
}

// serve adds a version of a module to a folder that the go command takes as a proxy.
func serve(t *testing.T, proxy, path, version, repo, subdir string) {
	t.Helper()
	dir := filepath.Join(proxy, filepath.FromSlash(path), "@v")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	packed, err := os.Create(filepath.Join(dir, version+".zip"))
	if err != nil {
		t.Fatal(err)
	}
	tag := strings.TrimPrefix(subdir+"/"+version, "/")
	if err := errors.Join(zip.CreateFromVCS(packed, module.Version{Path: path, Version: version}, repo, tag, subdir), packed.Close()); err != nil {
		t.Fatal(err)
	}
	mod := []byte(command(t, repo, nil, "git", "show", tag+":"+strings.TrimPrefix(subdir+"/go.mod", "/")))
	info, err := json.Marshal(map[string]any{"Version": version, "Time": time.Now().UTC()})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{version + ".mod": mod, version + ".info": info, "list": []byte(version + "\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// forget takes a version out of the cache of modules.
func forget(t *testing.T, cache, version string) {
	t.Helper()
	var patterns []string
	for _, module := range []string{mainModule, mainModule + "/*", mainModule + "/*/*"} {
		patterns = append(patterns, module+"@"+version, "cache/download/"+module+"/@v/"+version+".*")
	}
	for _, pattern := range patterns {
		found, _ := filepath.Glob(filepath.Join(cache, pattern))
		for _, path := range found {
			if err := os.RemoveAll(path); err != nil {
				t.Error(err)
			}
		}
	}
}

// command runs a program and returns what it prints.
func command(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = dir, env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}
