// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go/ast"
	"path/filepath"
	"regexp"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestThePublicAPIStandsAlone checks that go doc tells a user all there is to know: no declaration needs an internal
// type, and every setting states its default.
func TestThePublicAPIStandsAlone(t *testing.T) {
	pkgs, err := mainModule()
	if err != nil {
		t.Fatal(err)
	}
	nested, err := filepath.Glob("../../connect/*/go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(nested, "../../cep/cel/go.mod", "../../otel/go.mod") {
		more, err := load(filepath.Dir(file))
		if err != nil {
			t.Fatal(err)
		}
		pkgs = append(more, pkgs...)
	}
	for _, leak := range list(pkgs).leaks {
		t.Errorf("needs an internal type: %s", leak)
	}
	for _, p := range pkgs {
		for _, setting := range withoutDefault(p) {
			t.Errorf(`the comment of %s.%s has neither "Default:" nor "Required"`, short(p.Types), setting)
		}
	}
}

var (
	// isConfig matches the names of the structs whose fields are settings.
	isConfig      = regexp.MustCompile(`^([A-Z]\w*)?(Config|Options)$|^(Queries|SASL)$`)
	statesDefault = regexp.MustCompile(`\b(Default:|Required\b)`)
)

// withoutDefault lists the settings of a package whose comments state no default.
func withoutDefault(p *packages.Package) []string {
	var found []string
	for _, file := range p.Syntax {
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok || !isConfig.MatchString(spec.Name.Name) {
				continue
			}
			settings, ok := spec.Type.(*ast.StructType)
			if !ok {
				continue
			}
			for _, field := range settings.Fields.List {
				if len(field.Names) > 0 && field.Names[0].IsExported() && !statesDefault.MatchString(field.Doc.Text()+field.Comment.Text()) {
					found = append(found, spec.Name.Name+"."+field.Names[0].Name)
				}
			}
		}
	}
	return found
}
