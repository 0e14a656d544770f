// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

const (
	streams = "github.com/millrace/millrace/kstream"
	tables  = "github.com/millrace/millrace/ktable"
	events  = "github.com/millrace/millrace/cep"
)

// TestEveryOperatorIsHere looks for each exported function and method of the DSL in this
// package's tests.
func TestEveryOperatorIsHere(t *testing.T) {
	files := token.NewFileSet()
	names, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var parsed []*ast.File
	for _, name := range names {
		f, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, f)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	conf := types.Config{Importer: importer.ForCompiler(files, "gc", exports(t))}
	pkg, err := conf.Check("operators", files, parsed, info)
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]bool{}
	for _, o := range info.Uses {
		if f, ok := o.(*types.Func); ok {
			used[f.Origin().FullName()] = true
		}
	}
	for _, p := range pkg.Imports() {
		if p.Path() != streams && p.Path() != tables && p.Path() != events {
			continue
		}
		for _, f := range operators(p) {
			if !used[f.FullName()] {
				t.Errorf("%s is used by no test here: write its case in the table of operations", f.FullName())
			}
		}
	}
}

// operators are the functions that make streams and tables, and the methods of those: not
// options, and not what only this module can call, by a type in the signature.
func operators(p *types.Package) []*types.Func {
	var list []*types.Func
	flows := regexp.MustCompile(`(kstream|ktable)\.(KStream|KTable|GlobalTable|Grouped|\w*Windowed)\[`)
	internal := regexp.MustCompile(`/internal/|\.Untyped\b`)
	add := func(f *types.Func) {
		text := fmt.Sprint(f.Signature().Recv(), f.Signature().Results())
		if f.Exported() && flows.MatchString(text) && !internal.MatchString(f.Signature().String()) {
			list = append(list, f)
		}
	}
	for _, name := range p.Scope().Names() {
		switch o := p.Scope().Lookup(name).(type) {
		case *types.Func:
			add(o)
		case *types.TypeName:
			if named, ok := o.Type().(*types.Named); ok && o.Exported() {
				for m := range named.Methods() {
					add(m)
				}
			}
		}
	}
	return list
}

// exports finds the compiled packages in the go command's cache.
func exports(t *testing.T) importer.Lookup {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-tags", testkit.Tags(), "-export", "-deps", "-test", "-f", "{{if .Export}}{{.ImportPath}} {{.Export}}{{end}}", ".")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	byPath := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		byPath[path] = file
	}
	return func(path string) (io.ReadCloser, error) {
		if byPath[path] == "" {
			return nil, fmt.Errorf("no export data of %s", path)
		}
		return os.Open(byPath[path])
	}
}
