// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// The "build" group measures what "go build" costs the author of a program.

const (
	modulePath = "github.com/millrace/millrace"
	// defaultBase is the last commit at which a program compiled whole stores for each of its types.
	defaultBase = "2aa936ae"
	thisTree    = "this tree"
	// generatedBranches is the number of branches of the smaller generated topology.
	generatedBranches = 4
)

// A buildCase is a program of one file.
type buildCase struct {
	part     string // the command-line argument that selects it
	name     string
	file     string // its path in the repository; "" if its source is in this file
	branches int    // of a generated topology
	word     string // text in a string literal, which changes before each build
	paired   bool   // the base commit is measured too
	first    bool   // the build cache is empty
}

func buildCases(scale float64) []buildCase {
	n := max(1, int(generatedBranches*scale))
	return []buildCase{
		{part: "franz-go", name: "plain franz-go", word: `"copy`},
		{part: "hello", name: "hello", file: "examples/hello/main.go", word: `NewTopology("hello`, paired: true},
		{part: "rides", name: "rides", file: "examples/rides/main.go", word: `NewTopology("rides`, paired: true},
		{part: "generated", name: fmt.Sprintf("generated, N = %d", n), branches: n, word: `NewTopology("generated`},
		{part: "generated", name: fmt.Sprintf("generated, N = %d", 2*n), branches: 2 * n, word: `NewTopology("generated`},
		{part: "first", name: "hello, empty cache", file: "examples/hello/main.go", word: `NewTopology("hello`, paired: true, first: true},
	}
}

// read returns the source of the program in a tree.
func (c buildCase) read(t tree) (string, error) {
	switch {
	case c.branches > 0:
		return generatedProgram(c.branches), nil
	case c.file == "":
		return plainProgram, nil
	}
	source, err := os.ReadFile(filepath.Join(t.dir, c.file))
	if err == nil && !strings.Contains(string(source), c.word) {
		err = fmt.Errorf("%s lacks the text to change, %s", c.file, c.word)
	}
	return string(source), err
}

// chosenBuilds returns the cases that the arguments name. Without a name, the first build needs -all.
func (b *bench) chosenBuilds() ([]buildCase, error) {
	cases, parts := buildCases(b.scale), b.parts
	for _, part := range parts {
		if !slices.ContainsFunc(cases, func(c buildCase) bool { return c.part == part }) {
			return nil, fmt.Errorf("build has no part %q (-h lists them)", part)
		}
	}
	return slices.DeleteFunc(cases, func(c buildCase) bool {
		if len(parts) == 0 {
			return c.first && !b.long
		}
		return !slices.Contains(parts, c.part)
	}), nil
}

// builds runs the "build" group.
func (b *bench) builds(ctx context.Context, r *report) error {
	cases, err := b.chosenBuilds()
	if err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	trees := []tree{{name: thisTree, dir: here}}
	if b.noCgo {
		trees = append(trees, tree{name: thisTree + ", CGO_ENABLED=0", dir: here, env: []string{"CGO_ENABLED=0"}})
	}
	if b.base != "" && slices.ContainsFunc(cases, func(c buildCase) bool { return c.paired }) {
		base := tree{name: b.base, dir: filepath.Join(b.dir, "base")}
		if err := base.extract(ctx); err != nil {
			return err
		}
		trees = append(trees, base)
	}
	results := &buildReport{base: b.base}
	defer results.write(r)
	for _, c := range cases {
		on := trees
		if !c.paired {
			on = trees[:1]
		}
		rows, err := b.buildInTurns(ctx, c, on)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		results.rows = append(results.rows, rows...)
	}
	return nil
}

// buildInTurns measures the builds of a program, alternating between the trees.
func (b *bench) buildInTurns(ctx context.Context, c buildCase, trees []tree) ([]buildRow, error) {
	rows, modules := make([]buildRow, len(trees)), make([]module, len(trees))
	for i, t := range trees {
		b.logf("%s on %s: preparing", c.name, t.name)
		dir, err := os.MkdirTemp(b.dir, "program-")
		if err != nil {
			return nil, err
		}
		if modules[i], err = newModule(ctx, dir, c, t); err != nil {
			return nil, err
		}
		rows[i] = buildRow{program: c, tree: t.name}
	}
	runs := max(b.warm, 1)
	if c.first {
		runs = 1
	}
	for range runs {
		for i, m := range modules {
			s, err := m.build(ctx)
			if err != nil {
				return nil, err
			}
			b.logf("%s on %s: %.1f s", c.name, trees[i].name, s.cpu.Seconds())
			rows[i].samples = append(rows[i].samples, s)
		}
	}
	return rows, nil
}

// A tree is a directory with a version of the repository.
type tree struct {
	name, dir string
	env       []string // extra environment of the go command
}

// extract fills the directory from the commit that the tree is named after.
func (t tree) extract(ctx context.Context) error {
	if err := os.Mkdir(t.dir, 0o755); err != nil {
		return err
	}
	archive := t.dir + ".tar"
	for _, argv := range [][]string{{"git", "archive", "-o", archive, t.name}, {"tar", "-xf", archive, "-C", t.dir}} {
		if text, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("extract commit %s (-base chooses another): %w: %s", t.name, err, text)
		}
	}
	return nil
}

// A module is a Go module set up like a user's: it holds one program and depends on Millrace.
type module struct {
	buildCase
	dir, source string
	env         []string
}

// newModule writes a module into dir and downloads its dependencies. Unless a first build is measured, it also
// fills the build cache.
func newModule(ctx context.Context, dir string, c buildCase, t tree) (module, error) {
	source, err := c.read(t)
	m := module{buildCase: c, dir: dir, source: source, env: t.env}
	if err != nil {
		return m, err
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join(t.dir, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), text, 0o644)
		}
		if err != nil {
			return m, err
		}
	}
	if err := m.edit(); err != nil {
		return m, err
	}
	if _, err := m.run(ctx, "mod", "edit", "-module=program", "-require="+modulePath+"@v0.0.0", "-replace="+modulePath+"="+t.dir); err != nil {
		return m, err
	}
	prepare := []string{"build", "-o", "program"}
	if c.first {
		prepare = []string{"list", "-deps"}
	}
	_, err = m.run(ctx, prepare...)
	return m, err
}

// edit writes the program with a word that no build cache has seen.
func (m module) edit() error {
	return os.WriteFile(filepath.Join(m.dir, "main.go"), []byte(strings.Replace(m.source, m.word, m.word+rand.Text(), 1)), 0o644)
}

// run runs the go command in the module. With -trimpath, later runs of the benchmark find the dependencies in
// the build cache.
func (m module) run(ctx context.Context, args ...string) (*os.ProcessState, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = m.dir
	cmd.Env = slices.Concat(cmd.Environ(), m.env, []string{"GOFLAGS=-trimpath -buildvcs=false", "GOWORK=off"})
	if m.first {
		cmd.Env = append(cmd.Env, "GOCACHE="+filepath.Join(m.dir, "cache"))
	}
	if text, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, text)
	}
	return cmd.ProcessState, nil
}

// build changes the word and measures the build that follows.
func (m module) build(ctx context.Context) (s buildSample, err error) {
	if err := m.edit(); err != nil {
		return s, err
	}
	process, err := m.run(ctx, "build", "-o", "program", "-debug-actiongraph=actions.json")
	if err != nil {
		return s, err
	}
	s.cpu, s.peak = process.UserTime()+process.SystemTime(), rig.PeakMemory(process)
	binary, err := os.Stat(filepath.Join(m.dir, "program"))
	if err != nil {
		return s, err
	}
	s.size = binary.Size()
	graph, err := os.ReadFile(filepath.Join(m.dir, "actions.json"))
	if err != nil {
		return s, err
	}
	var actions []struct {
		Mode            string
		CmdUser, CmdSys time.Duration
	}
	if err := json.Unmarshal(graph, &actions); err != nil {
		return s, fmt.Errorf("read the action graph: %w", err)
	}
	for _, a := range actions {
		if a.Mode == "link" {
			s.link += a.CmdUser + a.CmdSys
		} else {
			s.compile += a.CmdUser + a.CmdSys
		}
	}
	if s.compile == 0 || s.link == 0 {
		return s, errors.New("the action graph shows no run of the compiler or none of the linker")
	}
	return s, nil
}

// plainProgram copies a topic with a Kafka client and without Millrace.
const plainProgram = `package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(kgo.ConsumerGroup("copy"), kgo.ConsumeTopics("in"))
	for ctx := context.Background(); err == nil; err = client.CommitUncommittedOffsets(ctx) {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { client.Produce(ctx, &kgo.Record{Topic: "out", Value: r.Value}, nil) })
	}
	panic(err)
}
`

// generatedProgram returns a topology of n branches. Each has two struct types of its own, and seven operators.
func generatedProgram(n int) string {
	var types, branches strings.Builder
	for i := range n {
		fmt.Fprintf(&types, generatedTypePair, i)
		fmt.Fprintf(&branches, generatedBranch, i)
	}
	return fmt.Sprintf(generatedFrame, &types, &branches)
}

const generatedFrame = `package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)
%s
func main() {
	t := processor.NewTopology("generated")
%s
	millrace.Main(t)
}
`

// The names of the fields differ, since types with the same fields share their generic instances.
const generatedTypePair = `
type Event%[1]d struct {
	User    string
	Cents%[1]d int64
}

type Total%[1]d struct{ Sum%[1]d int64 }
`

const generatedBranch = `
	totals%[1]d := kstream.From(t, topic.JSON[string, Event%[1]d]("events-%[1]d")).
		Filter(func(_ string, e Event%[1]d) bool { return e.Cents%[1]d > 0 }).
		GroupBy("by-user-%[1]d", func(_ string, e Event%[1]d) string { return e.User }).
		Windowed(window.Tumbling(time.Minute)).
		Aggregate("totals-%[1]d", agg.Of(
			func() (t Total%[1]d) { return t },
			func(t Total%[1]d, e Event%[1]d) Total%[1]d { return Total%[1]d{t.Sum%[1]d + e.Cents%[1]d} }))
	kstream.FromTable(totals%[1]d).
		Map(func(w window.Key[string], t opt.V[Total%[1]d]) (string, Total%[1]d) { return w.Key, t.Value }).
		To(topic.JSON[string, Total%[1]d]("results-%[1]d"))
`
