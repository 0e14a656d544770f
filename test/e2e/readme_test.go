// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// blocks gives the fenced blocks of a language in a page.
func blocks(t *testing.T, page, language string) []string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(text, -1) {
		found = append(found, string(m[1]))
	}
	return found
}

// commandLine gives the command line of a page with a part.
func commandLine(t *testing.T, page, part string) string {
	t.Helper()
	for _, block := range blocks(t, page, "sh") {
		for line := range strings.Lines(block) {
			if strings.Contains(line, part) {
				return strings.TrimSpace(line)
			}
		}
	}
	t.Fatalf("%s has no command line with %q", page, part)
	return ""
}

func TestReadmeShowsTheFirstProgram(t *testing.T) {
	source, err := os.ReadFile("examples/hello/main.go")
	if err != nil {
		t.Fatal(err)
	}
	_, want, ok := strings.Cut(string(source), "package main\n")
	if !ok {
		t.Fatal("examples/hello/main.go is no program")
	}
	want = "package main\n" + want
	if !slices.Contains(blocks(t, "README.md", "go"), want) {
		t.Errorf("no Go block of the README equals examples/hello/main.go:\n%s", want)
	}
	body := want[strings.Index(want, "func main"):]
	if n := strings.Count(body, "\n"); n > 15 {
		t.Errorf("the first program has %d lines, and is said to have 15", n)
	}
}

// TestReadmeCommands does what the README says: it runs the first program, sends it
// a line and reads the counts with kcat, kills it and starts it again.
func TestReadmeCommands(t *testing.T) {
	testkit.Program(t, "kcat")
	const said = "127.0.0.1:9092"
	addr, data := testkit.FreeAddr(t), t.TempDir()
	send := strings.ReplaceAll(commandLine(t, "README.md", "kcat -P"), said, addr)
	read := strings.ReplaceAll(commandLine(t, "README.md", "kcat -C"), said, addr)
	if got, want := commandLine(t, "README.md", "go run ./examples/hello"), "go run ./examples/hello"; got != want {
		t.Errorf("the README runs %q, and the test %q", got, want)
	}
	hello := testkit.Build(t, "examples/hello")
	run := func() *exec.Cmd { return start(t, hello, "--listen", addr, "--data", data) }

	p := run()
	testkit.Until(t, "the program listens", func() bool { return listens(addr) })
	shell(t, send)
	first := map[string]int64{"to": 2, "be": 2, "or": 1, "not": 1}
	testkit.Until(t, "the counts are right", func() bool { return maps.Equal(counts(t, read), first) })

	// What was read since the last commit is counted again.
	kill(t, p)
	p = run()
	testkit.Until(t, "the program listens again", func() bool { return listens(addr) })
	shell(t, send)
	testkit.Until(t, "both lines are counted", func() bool {
		now := counts(t, read)
		for word, n := range first {
			if now[word] < 2*n {
				return false
			}
		}
		return true
	})
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.Wait(); err != nil {
		t.Fatalf("after SIGTERM: %v", err)
	}

	run()
	testkit.Until(t, "the program listens once more", func() bool { return listens(addr) })
	var want map[string]int64
	testkit.Until(t, "the counts are there", func() bool { want = counts(t, read); return len(want) == len(first) })
	shell(t, send)
	for word, n := range first {
		want[word] += n
	}
	testkit.Until(t, "the counts go on from where they were", func() bool { return maps.Equal(counts(t, read), want) })
}

// counts runs a command line that prints "word count" lines and gives the last of
// each word. There are none before the program has made the topic.
func counts(t *testing.T, line string) map[string]int64 {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), "sh", "-c", line).Output()
	if err != nil {
		return nil
	}
	got := map[string]int64{}
	for out := range strings.Lines(string(text)) {
		word, text, _ := strings.Cut(strings.TrimSpace(out), " ")
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			t.Fatalf("%s printed %q", line, out)
		}
		got[word] = n
	}
	return got
}

// start runs a program until the test ends.
func start(t *testing.T, path string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), path, args...)
	begin(t, cmd)
	return cmd
}

// begin starts cmd and ends it with the test.
func begin(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	log, err := os.CreateTemp(t.TempDir(), "*.log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if cmd.ProcessState == nil {
			kill(t, cmd)
		}
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("%s printed:\n%s", filepath.Base(cmd.Path), text)
		}
	})
}

func kill(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	_ = cmd.Process.Kill() // it may have ended
	if err := cmd.Wait(); err == nil {
		t.Errorf("%s ended by itself", filepath.Base(cmd.Path))
	}
}

func shell(t *testing.T, line string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", line).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func listens(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
