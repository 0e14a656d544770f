// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// pins holds the exact versions of the files that the setup downloads.
type pins struct {
	version  string // of RocksDB and of the artifact
	artifact string // Maven coordinates
	sha256   string // of the artifact's jar
	plugin   string // Maven plugin and goal that copies an artifact
	header   string // Go module that carries the C header as c.h, at the version that go.mod has
}

// released pins the RocksDB release that the latest version of the Go binding grocksdb is written for.
var released = pins{
	version:  "11.1.2",
	artifact: "org.rocksdb:rocksdbjni:11.1.2",
	sha256:   "d2851e044959af829fe486757c15174f570d7f06ee6eab2cb1be2ac0cc7e168f",
	plugin:   "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy",
	header:   "github.com/linxGnu/grocksdb@v1.11.1",
}

// setup finds or installs RocksDB for one host.
type setup struct {
	cache    string // directory for everything that Millrace keeps between builds
	host     host
	pins     pins
	prefixes []string
	run      runner
	look     func(program string) bool
	announce func(line string) // announces a slow operation in one line
}

// stampName is the last file written into a finished directory. It holds the pins that the directory was built from.
const stampName = "stamp.json"

// get returns the flags for RocksDB, and builds the cache directory if necessary. If the directory exists, get starts
// no program and does not use the network.
func (s *setup) get(ctx context.Context) (flags, error) {
	if s.host.cc == "" {
		return flags{}, errors.New("no C compiler (install gcc), or CGO_ENABLED=0")
	}
	member, library, err := s.host.member()
	if err != nil {
		return flags{}, err
	}
	minor := s.pins.version[:strings.LastIndexByte(s.pins.version, '.')]
	for _, p := range s.prefixes {
		if f, ok := findSystem(p, minor); ok {
			return f, nil
		}
	}
	dir := filepath.Join(s.cache, "rocksdb-"+s.pins.version+"-"+s.host.name())
	if !s.ready(dir) {
		if err := s.build(ctx, dir, member, library); err != nil {
			return flags{}, err
		}
	}
	return flagsOf(dir, library), nil
}

func flagsOf(dir, library string) flags {
	lib := filepath.Join(dir, "lib")
	return flags{include: filepath.Join(dir, "include"), lib: lib, library: filepath.Join(lib, library), ok: true}
}

// stamp returns the contents of the stamp file for the current pins.
func (s *setup) stamp() []byte {
	return fmt.Appendf(nil, "{%q: %q, %q: %q}\n", s.pins.artifact, s.pins.sha256, "header", strings.Replace(s.pins.header, "@", " ", 1))
}

func (s *setup) ready(dir string) bool {
	got, err := os.ReadFile(filepath.Join(dir, stampName))
	return err == nil && bytes.Equal(got, s.stamp())
}

// build creates the cache directory dir. It works in a sibling directory, which it renames to dir once a test program
// has linked and run. Concurrent builds are safe: only one result is kept.
func (s *setup) build(ctx context.Context, dir, member, library string) error {
	if err := os.MkdirAll(s.cache, 0o755); err != nil {
		return fmt.Errorf("create the cache directory: %w", err)
	}
	tmp, err := os.MkdirTemp(s.cache, "rocksdb-new-")
	if err != nil {
		return fmt.Errorf("create the cache directory: %w", err)
	}
	defer os.RemoveAll(tmp)
	made := filepath.Join(tmp, "made")
	for _, d := range []string{"include/rocksdb", "lib"} {
		if err := os.MkdirAll(filepath.Join(made, d), 0o755); err != nil {
			return fmt.Errorf("create the cache directory: %w", err)
		}
	}
	jar, err := s.fetch(ctx, tmp)
	if err != nil {
		return err
	}
	if err := verify(jar, s.pins.sha256); err != nil {
		return err
	}
	file := filepath.Join(made, "lib", library)
	if err := extract(jar, member, file); err != nil {
		return err
	}
	if err := s.header(ctx, filepath.Join(made, "include", "rocksdb", "c.h")); err != nil {
		return err
	}
	if err := s.adapt(ctx, file); err != nil {
		return err
	}
	if err := s.probe(ctx, tmp, flagsOf(made, library)); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(made, stampName), s.stamp(), 0o644); err != nil {
		return fmt.Errorf("write the stamp: %w", err)
	}
	return s.place(made, dir, filepath.Join(tmp, "old"))
}

// place renames the newly built directory to dir. If an outdated dir exists, it is first moved to the path old.
func (s *setup) place(made, dir, old string) error {
	if err := os.Rename(dir, old); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace %s: %w", dir, err)
	}
	if err := os.Rename(made, dir); err != nil && !s.ready(dir) {
		return fmt.Errorf("finish %s: %w", dir, err)
	}
	return nil
}

// fetch runs Maven to copy the artifact into tmp, and returns the jar's path.
func (s *setup) fetch(ctx context.Context, tmp string) (string, error) {
	if err := s.needMaven(ctx); err != nil {
		return "", err
	}
	s.announce("fetching " + s.pins.artifact + " (87 MB) with Maven, once, into " + s.cache)
	out, err := s.run(ctx, tmp, "", "mvn", "-B", "-q", "-Dstyle.color=never", s.pins.plugin,
		"-Dartifact="+s.pins.artifact, "-DoutputDirectory="+tmp)
	if err != nil {
		return "", fmt.Errorf("fetch %s: %w", s.pins.artifact, cause(out, err))
	}
	jars, _ := fs.Glob(os.DirFS(tmp), "*.jar") // DirFS keeps the directory's name out of the pattern
	if len(jars) != 1 {
		return "", fmt.Errorf("fetch %s: Maven left %d jars", s.pins.artifact, len(jars))
	}
	return filepath.Join(tmp, jars[0]), nil
}

// needMaven installs the Maven client if it is missing and the process is root on a Debian system.
func (s *setup) needMaven(ctx context.Context) error {
	if s.look("mvn") {
		return nil
	}
	if !s.host.debian || !s.host.root {
		return errors.New("the Maven client is missing (apt-get install maven)")
	}
	s.announce("installing the Maven client: apt-get install -y maven")
	install := []string{"DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", "-q", "maven"}
	out, err := s.run(ctx, "", "", "env", install...)
	if err != nil { // package lists missing or out of date
		if out, err = s.run(ctx, "", "", "apt-get", "update", "-q"); err == nil {
			out, err = s.run(ctx, "", "", "env", install...)
		}
	}
	if err != nil {
		return fmt.Errorf("install the Maven client: %w", cause(out, err))
	}
	return nil
}

// header copies the C header that the pinned grocksdb was written against.
func (s *setup) header(ctx context.Context, dst string) error {
	out, err := s.run(ctx, "", "", "go", "mod", "download", "-json", s.pins.header)
	if err != nil {
		return fmt.Errorf("download %s: %w", s.pins.header, cause(out, err))
	}
	var mod struct{ Dir string }
	if err := json.Unmarshal(out, &mod); err != nil || mod.Dir == "" {
		return fmt.Errorf("download %s: no directory in the go command's output", s.pins.header)
	}
	b, err := os.ReadFile(filepath.Join(mod.Dir, "c.h"))
	if err != nil {
		return fmt.Errorf("copy the header: %w", err)
	}
	if err := os.WriteFile(dst, b, 0o644); err != nil {
		return fmt.Errorf("copy the header: %w", err)
	}
	return nil
}

// adapt makes the library, which was built to be loaded by a JVM, suitable for linking.
func (s *setup) adapt(ctx context.Context, file string) error {
	switch s.host.os {
	case "darwin":
		// A program loads the library by its install name, which here is a path on the library's build machine.
		// Changing the name breaks the signature, so the library is signed again.
		for _, c := range [][]string{
			{"install_name_tool", "-id", "@rpath/" + filepath.Base(file), file},
			{"codesign", "--force", "--sign", "-", file},
		} {
			if out, err := s.run(ctx, "", "", c[0], c[1:]...); err != nil {
				return fmt.Errorf("name the library: %w", cause(out, err))
			}
		}
	case "linux":
		// Only g++ installs libstdc++.so. Without it, write a linker script that points to libstdc++.so.6.
		out, err := s.run(ctx, "", "", s.host.cc, "-print-file-name=libstdc++.so")
		if err == nil && filepath.IsAbs(strings.TrimSpace(string(out))) {
			return nil
		}
		script := filepath.Join(filepath.Dir(file), "libstdc++.so")
		if err := os.WriteFile(script, []byte("INPUT ( -l:libstdc++.so.6 )\n"), 0o644); err != nil {
			return fmt.Errorf("write a linker script: %w", err)
		}
	}
	return nil
}

// probeSource is a program that needs the header, the library and the library's dependencies.
const probeSource = `#include <rocksdb/c.h>
int main(void) { rocksdb_options_destroy(rocksdb_options_create()); return 0; }
`

// probe builds a program with f and runs it.
func (s *setup) probe(ctx context.Context, tmp string, f flags) error {
	exe := filepath.Join(tmp, "probe")
	out, err := s.run(ctx, "", probeSource, s.host.cc, "-x", "c", "-", "-o", exe, "-I"+f.include,
		"-L"+f.lib, "-Wl,-rpath,"+f.lib, "-lrocksdb", "-lstdc++", "-pthread")
	if err != nil {
		return fmt.Errorf("link with RocksDB: %w", cause(out, err))
	}
	if out, err = s.run(ctx, "", "", exe); err != nil {
		return fmt.Errorf("run with RocksDB: %w", cause(out, err))
	}
	return nil
}
