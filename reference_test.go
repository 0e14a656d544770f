// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write docs/reference/configuration.md anew")

const referenceIntro = `# Configuration reference

<!-- Generated from the code by "go test -run ConfigurationReference . -update". Do not edit. -->

A program that calls ~millrace.Main~ is configured by [flags](#flags) or environment variables. ~MainWith~, ~Run~ and
~Start~ take a [~millrace.Config~](#millraceconfig), whose field ~Engine~ is a [~processor.Config~](#processorconfig).
A program that embeds the broker opens it with a [~broker.Config~](#brokerconfig). The standalone broker's settings are
in [its guide](../guide/broker.md).

## Flags

Each flag except ~--describe~ and ~--version~ has an environment variable, such as ~MILLRACE_MEMORY_LIMIT~ for
~--memory-limit~. The flag overrides the variable, and both override the ~Config~ of ~MainWith~.

| Flag | Meaning | Default |
|---|---|---|
`

func TestTheConfigurationReferenceMatchesTheCode(t *testing.T) {
	const file = "docs/reference/configuration.md"
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(referenceIntro, "~", "`"))
	new(settings).flags().VisitAll(func(f *flag.Flag) { page.WriteString(flagRow(f)) })
	for _, c := range []struct{ dir, name string }{
		{".", "millrace.Config"},
		{"processor", "processor.Config"},
		{"processor", "processor.SASL"},
		{"processor", "processor.Queries"},
		{"broker", "broker.Config"},
	} {
		fmt.Fprintf(&page, "\n## %s\n\n| Field | Meaning | Default |\n|---|---|---|\n", c.name)
		for _, field := range structFields(t, c.dir, strings.TrimPrefix(filepath.Ext(c.name), ".")) {
			page.WriteString(fieldRow(field))
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	saved, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(saved), page.String()); diff != "" {
		t.Errorf("%s is out of date; run this test with -update (-saved +code):\n%s", file, diff)
	}
}

func flagRow(f *flag.Flag) string {
	argument, usage := flag.UnquoteUsage(f)
	if b, ok := f.Value.(interface{ IsBoolFlag() bool }); ok && b.IsBoolFlag() {
		argument = ""
	}
	usage, stated, _ := strings.Cut(usage, " (default ")
	value := strings.TrimSuffix(stated, ")")
	if value == "" && f.DefValue != "false" {
		value = f.DefValue
	}
	return fmt.Sprintf("| `%s` | %s | %s |\n", strings.TrimSpace("--"+f.Name+" "+argument), cell(usage), cell(value))
}

func fieldRow(field *ast.Field) string {
	var names []string
	for _, name := range field.Names {
		names = append(names, name.Name)
	}
	meaning, value, _ := strings.Cut(field.Doc.Text()+field.Comment.Text(), "Default:")
	return fmt.Sprintf("| `%s`<br>`%s` | %s | %s |\n", strings.Join(names, ", "), types.ExprString(field.Type), cell(meaning), cell(value))
}

var docLink = regexp.MustCompile(`\[\*?([\w.]+)\]`)

// cell turns the text of a comment into the Markdown of a table cell.
func cell(text string) string {
	text = strings.NewReplacer("|", `\|`, "<", "&lt;").Replace(strings.Join(strings.Fields(text), " "))
	return docLink.ReplaceAllString(text, "`$1`")
}

// structFields returns the exported fields of a struct type that is declared in a directory.
func structFields(t *testing.T, dir, name string) []*ast.Field {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var fields []*ast.Field
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(parsed) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.Name == name {
				for _, field := range spec.Type.(*ast.StructType).Fields.List {
					if len(field.Names) > 0 && field.Names[0].IsExported() {
						fields = append(fields, field)
					}
				}
			}
		}
	}
	if len(fields) == 0 {
		t.Fatalf("%s has no struct %s", dir, name)
	}
	return fields
}
