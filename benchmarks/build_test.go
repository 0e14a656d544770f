// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

func TestEachMeasuredBuildCompilesAndLinks(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds a program: not with -short")
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module " + modulePath + "\n\ngo 1.27\n", "go.sum": "", "main.go": "package main\n\nfunc main() { println(\"word\") }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b := &bench{dir: t.TempDir(), warm: 2, begin: time.Now()}
	rows, err := b.buildInTurns(t.Context(), buildCase{name: "tiny", file: "main.go", word: `"word`}, []tree{{name: thisTree, dir: dir}})
	if err != nil || len(rows) != 1 || len(rows[0].samples) != 2 {
		t.Fatalf("buildInTurns() = %+v, %v, want two samples", rows, err)
	}
	for _, s := range rows[0].samples {
		if s.cpu < s.compile+s.link || s.size == 0 {
			t.Errorf("sample = %+v, want a binary, and a CPU time that includes compiler and linker", s)
		}
	}
}

func TestEachProgramHasTheWordThatChanges(t *testing.T) {
	for _, c := range buildCases(1) {
		if _, err := c.read(tree{dir: testkit.Root()}); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestArgumentsChooseTheBuilds(t *testing.T) {
	for args, want := range map[string]string{
		"build":             "franz-go hello rides generated generated",
		"build first hello": "hello first",
		"build latency":     "",
	} {
		cases, err := (&bench{parts: strings.Fields(args)[1:], scale: 1}).chosenBuilds()
		var got []string
		for _, c := range cases {
			got = append(got, c.part)
		}
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s: chosenBuilds() = %v, %v, want %q", args, got, err, want)
		}
	}
}

func TestBuildReportComparesMedians(t *testing.T) {
	samples := func(seconds ...time.Duration) (all []buildSample) {
		for _, s := range seconds {
			all = append(all, buildSample{cpu: (s + 3) * time.Second, compile: s * time.Second, link: 2 * time.Second, peak: int64(s) * 50e6, size: 40e6})
		}
		return all
	}
	cases := buildCases(1)
	r := &report{}
	results := &buildReport{base: defaultBase, rows: []buildRow{
		{cases[0], thisTree, samples(1)},
		{cases[1], thisTree, samples(3, 1, 2)},
		{cases[1], defaultBase, samples(7, 9, 5)},
		{cases[3], thisTree, samples(4)},
		{cases[4], thisTree, samples(6)},
	}}
	results.write(r)
	golden(t, "build.md", r.markdown())
}
