// SPDX-License-Identifier: Apache-2.0

package released

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/instance"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/clickstream"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/enrich"
	agg "github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/examples/agg"
	opt "github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/examples/opt"
	serde "github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/examples/serde"
	topic "github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/examples/topic"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/hello"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/lateness"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/sensors"
	"github.com/millrace/millrace/internal/released/testdata/94ee7f8/programs/wordcount"
)

// programVar has the test's own binary run as a program of the release.
const programVar = "RELEASED_TEST_PROGRAM"

func TestMain(m *testing.M) {
	switch os.Getenv(programVar) {
	case "hello":
		hello.Main()
	case "hello after a parse": // as programs with glog do
		_ = flag.CommandLine.Parse(nil)
		hello.Main()
	case "wordcount":
		wordcount.Main()
	case "instance":
		instance.Main()
	default:
		os.Exit(m.Run())
	}
}

// TestProgramsOfTheReleaseWork runs the release's examples by their own tests, with the
// results that these expect.
func TestProgramsOfTheReleaseWork(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"clickstream":                clickstream.TestVisits,
		"clickstream on the broker":  clickstream.TestVisitsOnTheBroker,
		"enrich":                     enrich.TestOrdersAreEnriched,
		"enrich on the broker":       enrich.TestOrdersAreEnrichedOnTheBroker,
		"lateness":                   lateness.TestLateRidesAreNotLost,
		"lateness on the broker":     lateness.TestLateRidesOnTheBroker,
		"sensors":                    sensors.TestAverages,
		"sensors with a dead letter": sensors.TestGarbledReadingsAreSetAside,
		"sensors on the broker":      sensors.TestAveragesOnTheBroker,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// TestTheFirstProgramOfTheReleaseWorks runs the program of the release's README with the
// flags that it had.
func TestTheFirstProgramOfTheReleaseWorks(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	cmd, log := program(t, "hello", "--data", t.TempDir(), "--listen", addr, "--memory-limit", "64M")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended: then with an error
		if err := <-ended; err != nil {
			t.Errorf("the program ended with %v:\n%s", err, log)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("word-counts"), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "lines", Value: []byte("to be or not to be")}).FirstErr(); err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	counts := map[string]uint64{}
	for counts["to"] < 2 || counts["be"] < 2 || counts["or"] < 1 || counts["not"] < 1 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("counted %v\n%s", counts, log)
		}
		for r := range fetches.RecordsAll() {
			counts[string(r.Key)] = binary.BigEndian.Uint64(r.Value)
		}
	}
}

func TestMainTakesItsFlagsAfterTheProgramHasParsedItsOwn(t *testing.T) {
	t.Parallel()
	cmd, out := program(t, "hello after a parse", "--describe=dot")
	cmd.Env = append(cmd.Env, "MILLRACE_LISTEN=no address") // without the flag it ends at once
	cmd.Dir = t.TempDir()
	if err := cmd.Run(); err != nil || !strings.Contains(out.String(), "digraph") {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestTheDemoOfTheReleaseWorks has it count a text and end.
func TestTheDemoOfTheReleaseWorks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	text, out := filepath.Join(dir, "text"), filepath.Join(dir, "counts")
	if err := os.WriteFile(text, []byte("to be or not\nto be"), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd, log := program(t, "wordcount", "--data", filepath.Join(dir, "data"), "--partitions", "2", "--commit", "50ms", "--out", out, text)
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v:\n%s", err, log)
	}
	got, err := os.ReadFile(out)
	if want := "2 be\n1 not\n1 or\n2 to\n"; err != nil || string(got) != want {
		t.Errorf("counts: %q, %v; want %q", got, err, want)
	}
}

// program runs a program of the release as a process.
func program(t *testing.T, name string, args ...string) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	log := new(bytes.Buffer)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), programVar+"="+name), log, log
	return cmd, log
}

func freeAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// TestExamplesOfTheReleaseGiveTheirOutput runs the Example functions of the release.
func TestExamplesOfTheReleaseGiveTheirOutput(t *testing.T) {
	for pkg, functions := range map[string]map[string]func(){
		"agg": {
			"":        agg.Example,
			"Of":      agg.ExampleOf,
			"InPlace": agg.ExampleInPlace,
		},
		"opt": {
			"":              opt.Example,
			"V_String":      opt.ExampleV_String,
			"V_MarshalJSON": opt.ExampleV_MarshalJSON,
			"Serde":         opt.ExampleSerde,
		},
		"serde": {
			"For":      serde.ExampleFor,
			"ForKey":   serde.ExampleForKey,
			"Serde":    serde.ExampleSerde,
			"Provider": serde.ExampleProvider,
		},
		"topic": {
			"Of":        topic.ExampleOf,
			"Matching":  topic.ExampleMatching,
			"Topic_Err": topic.ExampleTopic_Err,
		},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(release, "programs/examples", pkg, "example.go"), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		examples := doc.Examples(&ast.File{Name: file.Name, Decls: file.Decls, Comments: file.Comments})
		if len(examples) != len(functions) {
			t.Errorf("%s has %d examples, %d are run", pkg, len(examples), len(functions))
		}
		for _, e := range examples {
			if got, want := printed(t, functions[e.Name]), e.Output; strings.TrimSpace(got) != strings.TrimSpace(want) {
				t.Errorf("example %s of %s prints\n%s\nwant\n%s", e.Name, pkg, got, want)
			}
		}
	}
}

// printed gives what a function prints. No other test of the package prints meanwhile.
func printed(t *testing.T, print func()) string {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout := os.Stdout
	os.Stdout = w
	print()
	os.Stdout = stdout
	w.Close()
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
