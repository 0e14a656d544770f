// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
)

const firstService = "docs/guide/first-service.md"

// TestFirstService does what the guide says, word by word, in an empty directory: it clones
// this repository's last commit.
func TestFirstService(t *testing.T) {
	testkit.OnlyLong(t) // it compiles the module twice more
	testkit.Program(t, "git")
	testkit.Program(t, "kcat")
	t.Parallel()
	s := service{t: t, dir: t.TempDir(), env: gettingThisModule(t)}
	for _, file := range []string{"main.go", "main_test.go"} {
		s.hasFile(file)
	}
	s.run(commandsAfter(t, "## Write it"))
	s.dir = filepath.Join(s.dir, "traffic")
	for i, file := range []string{"main.go", "main_test.go"} {
		if err := os.WriteFile(filepath.Join(s.dir, file), []byte(blocks(t, firstService, "go")[i]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.run(commandsAfter(t, "## Test it"))
	s.run("go build -o with-pebble .")
	t.Run("pebble", func(t *testing.T) { s.serves(t, "pebble") })
	setUp := commandLine(t, firstService, "cmd/rocksdb")
	s.run(setUp + " && go build -o with-rocksdb .")
	t.Run("rocksdb", func(t *testing.T) { s.serves(t, "rocksdb") })
}

// hasFile checks that the guide shows a file of examples/traffic as it is.
func (s service) hasFile(name string) {
	s.t.Helper()
	source, err := os.ReadFile(filepath.Join("examples/traffic", name))
	if err != nil {
		s.t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(source), "package main\n")
	if !slices.Contains(blocks(s.t, firstService, "go"), "package main\n"+want) {
		s.t.Errorf("no Go block of %s equals examples/traffic/%s", firstService, name)
	}
}

// commandsAfter gives the first block of commands behind a heading.
func commandsAfter(t *testing.T, heading string) string {
	t.Helper()
	text, err := os.ReadFile(firstService)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), heading+"\n")
	_, rest, _ = strings.Cut(rest, "```sh\n")
	commands, _, ok := strings.Cut(rest, "```")
	if !ok {
		t.Fatalf("%s has no commands behind %q", firstService, heading)
	}
	return commands
}

// gettingThisModule is an environment in which "git clone" finds this repository at the
// address of the module.
func gettingThisModule(t *testing.T) []string {
	t.Helper()
	root, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	const module = "github.com/millrace/millrace"
	flags := "-tags=pebblegozstd -vet=off -ldflags=-w -gcflags=-l -gcflags=" + module + "/...=-l" // they only save time
	if testkit.Long() {
		flags = ""
	}
	bin := t.TempDir() // for "go install"
	return append(os.Environ(), "GOBIN="+bin, "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"GOFLAGS="+flags, "GOGC=400", "GOPRIVATE="+module, "GOTOOLCHAIN=auto", "GIT_CONFIG_COUNT=2",
		"GIT_CONFIG_KEY_0=url.file://"+root+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module,
		"GIT_CONFIG_KEY_1=safe.directory", "GIT_CONFIG_VALUE_1=*") // the clone may belong to another user
}

// A service is the guide's, as it comes into being.
type service struct {
	t   *testing.T
	dir string
	env []string
}

// run has a shell run commands in the folder.
func (s service) run(commands string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", commands)
	cmd.Dir, cmd.Env = s.dir, s.env
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
}

// serves runs the service, kills it while a minute is open and starts it again: the minute
// has each request once.
func (s service) serves(t *testing.T, stores string) {
	t.Parallel()
	const said = "127.0.0.1:9092"
	addr := testkit.FreeAddr(t)
	at := func(part string) string {
		return strings.ReplaceAll(commandLine(t, firstService, part), said, addr)
	}
	run := func() *exec.Cmd {
		return start(t, filepath.Join(s.dir, "with-"+stores), "--listen", addr, "--data", filepath.Join(s.dir, stores))
	}
	p := run()
	testkit.Until(t, "the program listens", func() bool { return listens(addr) })
	shell(t, at(`"status":200`))
	for _, topic := range []string{"requests", "traffic-by-endpoint-repartition"} { // what is not committed is counted again
		testkit.Until(t, topic+" is committed", func() bool { return committed(t, addr, "traffic", topic) >= 1 }) // and the marker of a transaction
	}
	kill(t, p)
	run()
	testkit.Until(t, "the program listens again", func() bool { return listens(addr) })
	shell(t, at(`"status":"fine"`))

	var minute struct {
		Requests int
		Slowest  float64 `json:"slowest_ms"`
	}
	testkit.Until(t, "the minute is told", func() bool {
		out, _ := exec.CommandContext(t.Context(), "sh", "-c", at("-t minutes")+" -e").Output()
		endpoint, text, ok := strings.Cut(strings.TrimSpace(string(out)), " ")
		return ok && endpoint == "/cart" && json.Unmarshal([]byte(text), &minute) == nil
	})
	if minute.Requests != 1 || minute.Slowest != 12.5 {
		t.Errorf("the minute has %+v, want the one request of 12.5 ms", minute)
	}
	bad, err := exec.CommandContext(t.Context(), "sh", "-c", at("-t bad-requests")).Output()
	if err != nil || !strings.Contains(string(bad), `field "status"`) {
		t.Errorf("the bad request is kept as %s, %v", bad, err)
	}
}

// committed sums up how far a group is in a topic.
func committed(t *testing.T, addr, group, topic string) int64 {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	offsets, err := kadm.NewClient(cl).FetchOffsets(t.Context(), group)
	if err != nil {
		return 0
	}
	sum := int64(0)
	offsets.Each(func(o kadm.OffsetResponse) {
		if o.Topic == topic && o.Err == nil {
			sum += max(o.At, 0)
		}
	})
	return sum
}
