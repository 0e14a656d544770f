// SPDX-License-Identifier: Apache-2.0

// Check runs the short tests of the packages whose files differ from a commit: by default origin/main, or else main.
// For a package without tests it runs the tests of its importers.
//
//	go run -C tools ./check [-tags TAGS] [COMMIT]
package main

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const root = ".." // relative to tools/

func main() {
	tags := flag.String("tags", "", "build `tags`")
	flag.Parse()
	if err := run(*tags, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "check:", err)
		os.Exit(1)
	}
}

func run(tags, base string) error {
	upstream, _ := git("rev-parse", "--verify", "--quiet", "origin/main") // empty if there is no such remote
	base = cmp.Or(base, strings.TrimSpace(upstream), "main")
	edited, err := git("diff", "-z", "--name-only", "--no-renames", "--merge-base", base)
	if err != nil {
		return err
	}
	added, err := git("ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return err
	}
	changed := changedPackages(os.DirFS(root), strings.Split(edited+added, "\x00"))
	if len(changed) == 0 {
		fmt.Println("check: no package differs from", base)
	}
	for _, module := range slices.Sorted(maps.Keys(changed)) {
		dir := filepath.Join(root, module)
		tested, err := withTests(dir, changed[module])
		if err != nil {
			return err
		}
		if len(tested) == 0 {
			continue
		}
		cmd := exec.Command("go", append([]string{"test", "-short", "-tags", tags}, tested...)...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return err
		}
	}
	return nil
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return string(out), nil
}

// changedPackages returns the packages that the files belong to, as relative patterns grouped by module directory. Test
// data and embedded files belong to the nearest package above them, unless that is the root package.
func changedPackages(tree fs.FS, files []string) map[string][]string {
	nearest := func(dir, pattern string) string {
		for ; dir != "."; dir = path.Dir(dir) {
			if found, _ := fs.Glob(tree, path.Join(dir, pattern)); len(found) > 0 {
				break
			}
		}
		return dir
	}
	changed := map[string][]string{}
	for _, file := range files {
		dir, _, _ := strings.Cut(path.Dir(file), "/testdata")
		pkg := nearest(dir, "*.go")
		if pkg == "." && (dir != "." || path.Ext(file) != ".go") {
			continue
		}
		module := nearest(pkg, "go.mod")
		pattern := "./" + strings.TrimPrefix(strings.TrimPrefix(pkg, module), "/")
		if !slices.Contains(changed[module], pattern) {
			changed[module] = append(changed[module], pattern)
		}
	}
	return changed
}

// withTests returns the import paths of the module's packages that patterns name. A package without tests is replaced
// by its importers.
func withTests(module string, patterns []string) ([]string, error) {
	dir, err := filepath.Abs(module)
	if err != nil {
		return nil, err
	}
	all, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedForTest, Dir: dir, Tests: true}, "./...")
	if err != nil {
		return nil, err
	}
	var tested []string
	for _, p := range all {
		if p.ForTest != "" || !slices.ContainsFunc(patterns, func(pattern string) bool { return filepath.Join(dir, pattern) == p.Dir }) {
			continue
		}
		if slices.ContainsFunc(all, func(q *packages.Package) bool { return q.ForTest == p.PkgPath }) {
			tested = append(tested, p.PkgPath)
			continue
		}
		for _, q := range all {
			if q.Imports[p.PkgPath] != nil {
				tested = append(tested, cmp.Or(q.ForTest, q.PkgPath))
			}
		}
	}
	slices.Sort(tested)
	return slices.Compact(tested), nil
}
