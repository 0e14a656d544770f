// SPDX-License-Identifier: Apache-2.0

// Platforms checks that the main module and the command, including their tests, compile for other platforms. It only
// type-checks from source, because a build for each platform would take minutes.
//
//	go run -C tools ./platforms linux/arm64 darwin/arm64 windows/amd64
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	failed := false
	for _, platform := range os.Args[1:] {
		for _, module := range []string{".", "cmd/millrace"} { // the command has all connectors
			problems, err := check("..", module, platform)
			if err != nil {
				problems = []string{err.Error()}
			}
			for _, p := range problems {
				fmt.Fprintf(os.Stderr, "%s: %s\n", platform, p)
				failed = true
			}
		}
	}
	if failed {
		os.Exit(1)
	}
}

// check returns the compile errors for a platform ("GOOS/GOARCH") without cgo. It checks one module of the repository
// at root, and the repository's packages that this module imports.
func check(root, module, platform string) ([]string, error) {
	system, arch, ok := strings.Cut(platform, "/")
	if !ok {
		return nil, fmt.Errorf("want GOOS/GOARCH, such as linux/arm64")
	}
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	found, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports | packages.NeedDeps |
			packages.NeedTypes | packages.NeedTypesSizes | packages.NeedSyntax | packages.NeedTypesInfo | packages.NeedModule,
		Dir: filepath.Join(root, module), Tests: true, ParseFile: parseBelow(root),
		Env: append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch),
	}, "./...")
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{} // a package with tests is loaded twice
	var problems []string
	for p := range packages.Postorder(found) {
		if p.Module == nil || !strings.HasPrefix(p.Module.Dir, root) {
			continue
		}
		for _, e := range p.Errors {
			if text := e.Error(); !seen[text] {
				seen[text] = true
				problems = append(problems, text)
			}
		}
	}
	return problems, nil
}

// parseBelow returns a parser that drops the bodies of functions outside root, because only their types matter.
func parseBelow(root string) func(*token.FileSet, string, []byte) (*ast.File, error) {
	return func(files *token.FileSet, name string, src []byte) (*ast.File, error) {
		f, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
		if err != nil || strings.HasPrefix(name, root) || f.Name.Name == "main" { // the go command generates a main package for each test binary
			return f, err
		}
		for _, decl := range f.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok {
				fn.Body = nil
			}
		}
		return f, nil
	}
}
