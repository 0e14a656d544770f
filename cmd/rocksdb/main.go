// SPDX-License-Identifier: Apache-2.0

// Command rocksdb sets up the RocksDB library that package state/rocksdb links with. It prints the environment that a
// build needs, as shell commands. Run it in a clone of Millrace, or in any module that requires Millrace, also through
// a replace directive:
//
//	eval "$(go run github.com/millrace/millrace/cmd/rocksdb)"
//	go build .
//
// The built program looks for the library, librocksdb.so or librocksdb.dylib, first in its own directory and then where
// the library was at build time. To run the program on another machine, put the file named by $ROCKSDB_LIBRARY next to
// it.
//
// The command uses the system's RocksDB 11.1 if there is one. Otherwise it uses the release build in the Maven artifact
// org.rocksdb:rocksdbjni, which it verifies and unpacks once into a cache directory. If neither is available, it
// reports the reason in one line and prints the environment for a build without RocksDB. With CI=true it fails instead.
//
// With or without RocksDB, it sets the build tag pebblegozstd, which avoids a minute of compiling zstd's C code.
//
// The command imports only the standard library, so it runs before any module has been downloaded.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "rocksdb:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, stdout, stderr io.Writer) error {
	cache, err := cacheRoot(os.Getenv, os.UserHomeDir)
	if err != nil {
		return err
	}
	s := setup{
		cache:    cache,
		host:     thisHost(ctx, execCommand),
		pins:     released,
		prefixes: systemPrefixes,
		run:      execCommand,
		look:     lookPath,
		announce: func(line string) { _, _ = fmt.Fprintln(stderr, "rocksdb:", line) },
	}
	f, err := s.get(ctx)
	if err != nil {
		if os.Getenv("CI") == "true" {
			return fmt.Errorf("needed under CI=true: %w", err)
		}
		s.announce("building without it, stores will use Pebble: " + err.Error())
		f = flags{}
	}
	_, err = io.WriteString(stdout, f.shell(os.Getenv))
	return err
}

// flags holds the paths that a build needs to find RocksDB. The zero value means a build without RocksDB.
type flags struct {
	include string // directory that holds rocksdb/c.h; "" if the compiler finds it by itself
	lib     string // directory of the shared library; "" if the linker finds it by itself
	library string // path of the shared library
	ok      bool   // false: no RocksDB
}

// pureZstd is the build tag that makes Pebble use the Go implementation of zstd.
const pureZstd = "pebblegozstd"

// shell returns f as shell export lines. It keeps the user's flags from the environment, but puts ours first, so that
// the compiler finds our RocksDB header before that of another version.
func (f flags) shell(getenv func(string) string) string {
	if !f.ok {
		return exports("TAGS", pureZstd, "GOFLAGS", withTags(getenv("GOFLAGS"), pureZstd))
	}
	cflags, ldflags, tags := getenv("CGO_CFLAGS"), getenv("CGO_LDFLAGS"), "rocksdb,grocksdb_clean_link,"+pureZstd
	if cflags == "" {
		cflags = "-O2 -g" // cgo's own default, lost once the variable is set
	}
	if f.include != "" {
		cflags = before(word("-I"+f.include), cflags)
	}
	if f.lib != "" {
		ldflags = before(word("-L"+f.lib)+" "+originRpath()+" "+word("-Wl,-rpath,"+f.lib), ldflags)
	}
	return exports("CGO_ENABLED", "1", "CGO_CFLAGS", cflags, "CGO_LDFLAGS", ldflags,
		"TAGS", tags, "GOFLAGS", withTags(getenv("GOFLAGS"), tags), "ROCKSDB_LIBRARY", f.library)
}

// exports formats pairs of names and values as shell export lines.
func exports(pairs ...string) string {
	var lines strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		fmt.Fprintf(&lines, "export %s=%s\n", pairs[i], quote(pairs[i+1]))
	}
	return lines.String()
}

// withTags returns goflags, a value of GOFLAGS, with tags added to its -tags flag. A -tags flag on the go command line
// overrides them all.
func withTags(goflags, tags string) string {
	all, kept := strings.Split(tags, ","), []string{}
	for f := range strings.FieldsSeq(goflags) {
		own, ok := strings.CutPrefix(strings.TrimLeft(f, "-"), "tags=")
		if !ok {
			kept = append(kept, f)
			continue
		}
		for tag := range strings.SplitSeq(own, ",") {
			if !slices.Contains(all, tag) {
				all = append(all, tag)
			}
		}
	}
	return strings.Join(append(kept, "-tags="+strings.Join(all, ",")), " ")
}

// originRpath returns the linker flag that makes a program look for libraries in its own directory.
func originRpath() string {
	if runtime.GOOS == "darwin" {
		return "-Wl,-rpath,@loader_path"
	}
	return "-Wl,-rpath,$ORIGIN"
}

// before puts our flags in front of the user's flags. It does not add them again if an earlier run has done so, because
// changed flags would trigger a rebuild.
func before(ours, flags string) string {
	if strings.HasPrefix(flags, ours) {
		return flags
	}
	return strings.TrimSpace(ours + " " + flags)
}

// word quotes s as one field of a variable such as CGO_LDFLAGS, by the rules of the go command.
func word(s string) string {
	if strings.ContainsAny(s, " \t\n") {
		return `"` + s + `"`
	}
	return s
}

// quote quotes s as one word for a POSIX shell.
func quote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// cacheRoot returns $MILLRACE_CACHE, or millrace in the user's cache directory.
func cacheRoot(getenv func(string) string, home func() (string, error)) (string, error) {
	dir := getenv("MILLRACE_CACHE")
	if dir == "" && getenv("XDG_CACHE_HOME") != "" {
		dir = filepath.Join(getenv("XDG_CACHE_HOME"), "millrace")
	}
	if dir == "" {
		h, err := home()
		if err != nil {
			return "", fmt.Errorf("choose a cache directory: %w", err)
		}
		dir = filepath.Join(h, ".cache", "millrace")
	}
	return filepath.Abs(dir)
}
