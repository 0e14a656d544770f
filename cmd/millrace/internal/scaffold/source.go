// SPDX-License-Identifier: Apache-2.0

package scaffold

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

const module = "github.com/millrace/millrace"

var declaresModule = regexp.MustCompile(`(?m)^module\s+` + regexp.QuoteMeta(module) + `\s*$`)

// A source is where a new module gets Millrace. One of its fields is set.
type source struct {
	version string // of a published module
	clone   string // an absolute path
}

func (s source) String() string {
	if s.clone == "" {
		return s.version
	}
	return "from " + s.clone
}

// findSource returns the given clone, or else the Millrace that this program was built from. If the clone has moved or
// the build has not recorded its path, findSource looks for one around the working directory and the program's file.
func findSource(given string) (source, error) {
	if given != "" {
		dir, err := filepath.Abs(given)
		if err == nil && !isClone(dir) {
			err = cli.Usagef("--clone %s: the directory has no go.mod of the module %s", given, module)
		}
		return source{clone: dir}, err
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		if version := publishedVersion(info); version != "" {
			return source{version: version}, nil
		}
	}
	_, thisFile, _, _ := runtime.Caller(0) // relative in a build with -trimpath
	working, _ := os.Getwd()               // a failure gives "", which is skipped
	program, _ := os.Executable()
	for _, path := range []string{thisFile, working, program} {
		for ; filepath.IsAbs(path) && path != filepath.Dir(path); path = filepath.Dir(path) {
			if isClone(path) {
				return source{clone: filepath.Clean(path)}, nil
			}
		}
	}
	return source{}, cli.Usagef("the clone of Millrace that this command was built from cannot be found: name one with --clone DIR")
}

// publishedVersion returns the version of Millrace in a build, or "" if the build took it from a directory.
func publishedVersion(info *debug.BuildInfo) string {
	for _, m := range info.Deps {
		if m.Path == module && m.Replace == nil && m.Sum != "" {
			return m.Version
		}
	}
	return ""
}

func isClone(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && declaresModule.Match(text)
}

// edit returns the arguments of "go mod" that make a module use s.
func (s source) edit() []string {
	if s.clone == "" {
		return []string{"edit", "-require", module + "@" + s.version}
	}
	return []string{"edit", "-require", module + "@v0.0.0", "-replace", module + "=" + s.clone}
}

// checksums returns the go.sum of a clone, which saves the go command a query for each dependency.
func (s source) checksums() (string, error) {
	if s.clone == "" {
		return "", nil
	}
	sums, err := os.ReadFile(filepath.Join(s.clone, "go.sum"))
	return string(sums), err
}
