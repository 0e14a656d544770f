// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

var tree = fstest.MapFS{
	"go.mod":                {Data: []byte("module m\n\ngo 1.27\n")},
	"root.go":               {Data: []byte("package m\n")},
	"low/low.go":            {Data: []byte("package low\n")},
	"mid/mid.go":            {Data: []byte("package mid\n\nimport _ \"m/low\"\n")},
	"mid/mid_test.go":       {Data: []byte("package mid_test\n")},
	"mid/testdata/x/x.go":   {Data: []byte("package x\n")},
	"top/top.go":            {Data: []byte("package top\n")},
	"top/top_test.go":       {Data: []byte("package top_test\n\nimport (\n_ \"m/low\"\n_ \"m/mid\"\n)\n")},
	"top/files/page.html":   {},
	"cmd/c/go.mod":          {Data: []byte("module c\n")},
	"cmd/c/main.go":         {Data: []byte("package main\n")},
	"cmd/c/internal/i/i.go": {Data: []byte("package i\n")},
}

func TestFilesBelongToTheNearestPackage(t *testing.T) {
	for want, files := range map[string][]string{
		"map[]":                        {"README.md", "docs/guide/a.md", "deleted/a.go", ""},
		"map[.:[./]]":                  {"root.go"},
		"map[.:[./mid ./top]]":         {"mid/testdata/x/x.go", "mid/deleted.go", "top/files/page.html"},
		"map[cmd/c:[./ ./internal/i]]": {"cmd/c/go.mod", "cmd/c/internal/i/i.go"},
	} {
		if got := fmt.Sprint(changedPackages(tree, files)); got != want {
			t.Errorf("changedPackages(%q) = %s, want %s", files, got, want)
		}
	}
}

func TestAPackageWithoutTestsIsTestedByItsImporters(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string][]string{"./mid": {"m/mid"}, "./low": {"m/mid", "m/top"}, "./": nil} {
		if got, err := withTests(dir, []string{pattern}); err != nil || !slices.Equal(got, want) {
			t.Errorf("withTests(%s) = %q, %v; want %q", pattern, got, err, want)
		}
	}
}
