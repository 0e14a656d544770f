// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"golang.org/x/tools/go/packages"
)

var mainModule = sync.OnceValues(func() ([]*packages.Package, error) { return load("../..") })

func TestTheReleasedAPIIsStillThere(t *testing.T) {
	pkgs, err := mainModule()
	if err != nil {
		t.Fatal(err)
	}
	was, err := recorded("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	if len(was) == 0 {
		t.Fatal("nothing is recorded")
	}
	if broken := compare(was, list(pkgs).lines); len(broken) > 0 {
		t.Errorf("programs written for a release would break: see \"What a release promises\" in CONTRIBUTING.md\n%s", strings.Join(broken, "\n"))
	}
}

const before = `package p

type Table[K comparable, V any] struct{ rows map[K]V }

func (t *Table[K, V]) Map[V2 any](f func(key K, v V) V2) *Table[K, V2] { return nil }
func (t *Table[K, V]) Close() error { return nil }

type Spec struct{ size int }

func (s Spec) Size() int { return s.size }

type Config struct{ Size, Count int }

type Reader interface{ Read() error }

type Ours[A any] interface{ read() error; Name() string }

const Max int = 7

func Keep[E any](e E) {}

func Open(name string, options ...int) error { return nil }
`

// TestProgramsBreakByTheseChanges changes a package as developers do.
func TestProgramsBreakByTheseChanges(t *testing.T) {
	for name, tt := range map[string]struct{ old, new, want string }{
		"a method is renamed":              {"Map[V2", "MapRows[V2", "missing: p: method (*Table[A, B]) Map[C any](func(A, B) C) *p.Table[A, C]"},
		"a parameter is added":             {"Close()", "Close(now bool)", "changed: p: method (*Table[A, B]) Close() error"},
		"a constraint is narrower":         {"[E any]", "[E comparable]", "changed: p: func Keep[A any](A)"},
		"a field has another type":         {"Size, Count int", "Size int; Count int64", "changed: p: field Config.Count int"},
		"a constant has another value":     {"= 7", "= 8", "changed: p: const Max int = 7"},
		"an interface of users grows":      {"Read() error", "Read() error; Close() error", "changed: p: type Reader interface{Read() error}"},
		"a value cannot be compared":       {"{ size int }", "{ size int; more []int }", "missing: p: comparable Spec"},
		"an option is no longer one":       {"options ...int", "options []int", "changed: p: func Open(string, ...int) error"},
		"parameters have other names":      {"f func(key K, v V)", "to func(k K, value V)", ""},
		"an interface of ours grows":       {"Name() string", "Name() string; Close() error", ""},
		"a field and a function are added": {"Size, Count int }", "Size, Count, More int }\nfunc More() {}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			after := strings.Replace(before, tt.old, tt.new, 1)
			if after == before {
				t.Fatalf("%q is not there", tt.old)
			}
			got := strings.Join(compare(listed(t, before), listed(t, after)), "\n")
			if first, _, _ := strings.Cut(got, "\n"); first != tt.want {
				t.Errorf("%s\nwant first: %s", got, tt.want)
			}
		})
	}
}

func listed(t *testing.T, source string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("p", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return list([]*packages.Package{{Types: pkg}}).lines
}

func TestOnlyNamesThatTheDocsShowArePromised(t *testing.T) {
	docs := fstest.MapFS{
		"README.md":       {Data: []byte("Close it with `t.Map`, up to Max.\n```go\np.Open(name)\nq.Config{Count: 1}\n```\n")},
		"docs/guide/a.md": {Data: []byte("`q.Keep` is not `p.Spec`.")},
	}
	got, err := documented(docs, append(listed(t, before), "q: func Other()"))
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range got {
		got[i] = name(line)
	}
	want := []string{"p: comparable Spec", "p: field Config.Count", "p: func Open", "p: method (*Table[A, B]) Map", "p: type Spec"}
	if !slices.Equal(got, want) {
		t.Errorf("documented = %q, want %q", got, want)
	}
}
