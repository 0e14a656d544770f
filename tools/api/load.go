// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const module = "github.com/millrace/millrace"

// load returns the public packages of the module in a directory, as they are without build tags.
func load(dir string) ([]*packages.Package, error) {
	found, err := packages.Load(&packages.Config{Mode: packages.NeedName, Dir: dir}, "./...")
	if err != nil {
		return nil, err
	}
	var public []string
	for _, p := range found {
		top, _, _ := strings.Cut(strings.TrimPrefix(p.PkgPath, module+"/"), "/")
		if p.Name != "main" && !isInternal(p.PkgPath) && !slices.Contains([]string{"benchmarks", "examples", "test"}, top) {
			public = append(public, p.PkgPath)
		}
	}
	loaded, err := packages.Load(&packages.Config{
		// Load the types from source, so that nothing has to be compiled.
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedSyntax | packages.NeedImports | packages.NeedDeps,
		Dir:  dir, Env: append(os.Environ(), "CGO_ENABLED=0"),
	}, public...)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, p := range loaded {
		for _, e := range p.Errors {
			errs = append(errs, fmt.Errorf("%s: %w", p.PkgPath, e))
		}
	}
	return loaded, errors.Join(errs...)
}

func isInternal(path string) bool {
	return strings.HasPrefix(path, module) && slices.Contains(strings.Split(path, "/"), "internal")
}

// list returns the exported declarations of the given packages.
func list(pkgs []*packages.Package) api {
	var a api
	for _, p := range pkgs {
		a.pkg = short(p.Types)
		for _, name := range p.Types.Scope().Names() {
			if obj := p.Types.Scope().Lookup(name); obj.Exported() {
				a.object(obj)
			}
		}
	}
	slices.Sort(a.lines)
	return a
}

// short returns the path of a package relative to the module's root.
func short(p *types.Package) string {
	if p.Path() == module {
		return "millrace"
	}
	return strings.TrimPrefix(p.Path(), module+"/")
}
