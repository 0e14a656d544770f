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

// load lists the exported API of a module's public packages, as it is without build tags.
func load(root string) ([]string, error) {
	found, err := packages.Load(&packages.Config{Mode: packages.NeedName, Dir: root}, "./...")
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
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps, // from source: that compiles nothing
		Dir:  root, Env: append(os.Environ(), "CGO_ENABLED=0"),
	}, public...)
	if err != nil {
		return nil, err
	}
	var errs []error
	var pkgs []*types.Package
	for _, p := range loaded {
		for _, e := range p.Errors {
			errs = append(errs, fmt.Errorf("%s: %w", p.PkgPath, e))
		}
		pkgs = append(pkgs, p.Types)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return list(pkgs), nil
}

func isInternal(path string) bool {
	return strings.HasPrefix(path, module) && slices.Contains(strings.Split(path, "/"), "internal")
}

// list gives a line for each declaration of some packages.
func list(pkgs []*types.Package) []string {
	a := &api{public: map[*types.TypeName]string{}}
	slices.SortFunc(pkgs, func(x, y *types.Package) int { return strings.Compare(x.Path(), y.Path()) })
	for _, p := range pkgs { // an alias is the name by which programs know an internal type
		for _, name := range p.Scope().Names() {
			if obj, ok := p.Scope().Lookup(name).(*types.TypeName); ok && obj.Exported() && obj.IsAlias() {
				if other, ok := obj.Type().(*types.Alias).Rhs().(*types.Alias); ok && other.Obj().Pkg() != nil && !isInternal(other.Obj().Pkg().Path()) {
					continue // it repeats a public name
				}
				if t, ok := types.Unalias(obj.Type()).(*types.Named); ok && t.Obj().Pkg() != nil && isInternal(t.Obj().Pkg().Path()) && a.public[t.Obj()] == "" {
					a.public[t.Obj()] = short(p) + "." + name
				}
			}
		}
	}
	for _, p := range pkgs {
		a.pkg = short(p)
		for _, name := range p.Scope().Names() {
			if obj := p.Scope().Lookup(name); obj.Exported() {
				a.object(obj)
			}
		}
	}
	slices.Sort(a.lines)
	return a.lines
}

// short is the path of a package from the module's root.
func short(p *types.Package) string {
	if p.Path() == module {
		return "millrace"
	}
	return strings.TrimPrefix(p.Path(), module+"/")
}
