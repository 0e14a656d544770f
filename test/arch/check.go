// SPDX-License-Identifier: Apache-2.0

// Package arch checks the module's structure: which package may import which, which packages may use cgo, and that
// every file begins with the licence line. It reads the tree through an fs.FS and parses imports itself, without the go
// command. A test that ran the go command would be cached as if its inputs never changed, and would see only the files
// of one build configuration.
package arch

import (
	"bufio"
	"bytes"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// licence is the line with which every source file begins.
const licence = "SPDX-License-Identifier: Apache-2.0"

// Check returns the violations of the rules in a module's tree, sorted, each as "file: reason". In nested modules it
// checks only the licence lines.
func Check(tree fs.FS, module string) ([]string, error) {
	c := &checker{tree: tree, module: module}
	if err := fs.WalkDir(tree, ".", c.visit); err != nil {
		return nil, fmt.Errorf("walk the tree: %w", err)
	}
	slices.Sort(c.breaches)
	return slices.Compact(c.breaches), nil
}

type checker struct {
	tree     fs.FS
	module   string
	nested   []string // directories of nested modules, each with a final slash
	breaches []string
}

func (c *checker) breach(file, format string, args ...any) {
	c.breaches = append(c.breaches, file+": "+fmt.Sprintf(format, args...))
}

func (c *checker) visit(name string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	if d.IsDir() {
		if slices.Contains([]string{".git", ".cache", "bin", "target", "testdata"}, d.Name()) {
			return fs.SkipDir
		}
		if _, err := fs.Stat(c.tree, path.Join(name, "go.mod")); err == nil && name != "." {
			c.nested = append(c.nested, name+"/")
		}
		return nil
	}
	if !hasLicence(name) {
		return nil
	}
	text, err := fs.ReadFile(c.tree, name)
	if err != nil {
		return err
	}
	c.licence(name, text)
	inNested := func(dir string) bool { return strings.HasPrefix(name, dir) }
	if path.Ext(name) == ".go" && !slices.ContainsFunc(c.nested, inNested) {
		c.goFile(name, text)
	}
	return nil
}

// hasLicence reports whether a file is of a kind that must begin with the licence.
func hasLicence(name string) bool {
	switch path.Ext(name) {
	case ".go", ".sh", ".c", ".h", ".java", ".yml", ".yaml":
		return true
	}
	return slices.Contains([]string{"Makefile", "pom.xml"}, path.Base(name)) || strings.HasPrefix(name, ".ci/")
}

// licence checks that a file begins with the licence. A Go file must have it in the first line. Other files may have it
// in the second line, since the first may have to be "#!".
func (c *checker) licence(name string, text []byte) {
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; n <= 2 && lines.Scan(); n++ {
		if strings.Contains(lines.Text(), licence) {
			return
		}
		if path.Ext(name) == ".go" {
			break
		}
	}
	c.breach(name, "does not begin with %s", licence)
}

func (c *checker) goFile(name string, text []byte) {
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
	if err != nil {
		c.breach(name, "%v", err)
		return
	}
	pkg := strings.TrimPrefix(path.Dir(name), ".")
	for _, word := range append(strings.Split(pkg, "/"), file.Name.Name) {
		if slices.Contains(refusedNames, word) {
			c.breach(name, "a package called %q does not say what it holds", word)
		}
	}
	from, ok := layerOf(pkg)
	if !ok {
		c.breach(name, "package %s has no layer: give it one in test/arch/layers.go", pkg)
	}
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			c.breach(name, "%v", err)
			continue
		}
		c.cgo(name, pkg, imported)
		if ok && !strings.HasSuffix(name, "_test.go") {
			c.checkImport(name, from, imported)
		}
	}
}

func (c *checker) cgo(name, pkg, imported string) {
	if !slices.Contains(cgoLayers, pkg) && slices.Contains(cgoModules, imported) {
		c.breach(name, "imports %s: cgo is for %s alone", imported, strings.Join(cgoLayers, " and "))
	}
}

// checkImport checks one import of a file that is not a test.
func (c *checker) checkImport(name string, from layer, imported string) {
	target, ours := strings.CutPrefix(imported+"/", c.module+"/")
	if !ours {
		return
	}
	target = strings.TrimSuffix(target, "/")
	to, ok := layerOf(target)
	if !ok {
		c.breach(name, "imports %s, which has no layer", imported)
		return
	}
	if why := objection(from, to); why != "" {
		c.breach(name, "imports %s: %s", imported, why)
	}
}
