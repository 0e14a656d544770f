// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
)

// startRegistry runs this program until it prints the URL of a registry.
func startRegistry(t *testing.T, args ...string) (p *process, url string) {
	t.Helper()
	p = &process{cmd: exec.Command(os.Args[0], args...), stderr: new(lockedBuffer)}
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), runMain+"=1"), p.stderr
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.stop(os.Kill) })
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if url, ok := strings.CutPrefix(lines.Text(), "registry at "); ok {
			return p, url
		}
		p.addr = strings.TrimPrefix(lines.Text(), "listening on ")
	}
	t.Fatalf("%v has ended:\n%s", args, p.stderr)
	return nil, ""
}

// postSchema sends the schema with a number, and returns the answer up to its GUID: subject, version and id. It returns "" without one.
func postSchema(url string, n int) string {
	resp, err := http.Post(url, "application/json", strings.NewReader(fmt.Sprintf(`{"schema":"{\"type\":\"int\",\"n\":%d}"}`, n)))
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if head, _, ok := strings.Cut(string(text), `"guid"`); ok {
		return head
	}
	return ""
}

func TestAKilledRegistryKeepsWhatItAcknowledged(t *testing.T) {
	args := []string{"broker", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--registry", "--registry-listen", ":0"}
	var acknowledged []string
	for round := 1; round <= 3; round++ {
		p, url := startRegistry(t, args...)
		answers := make(chan string)
		go func(n int) {
			defer close(answers)
			for ; ; n++ {
				answer := postSchema(url+"/subjects/s/versions", n)
				if answer == "" {
					return
				}
				answers <- answer
			}
		}(len(acknowledged))
		began := len(acknowledged)
		for answer := range answers {
			if acknowledged = append(acknowledged, answer); len(acknowledged) == began+20 {
				_ = p.stop(os.Kill)
			}
		}
		if len(acknowledged) < began+20 {
			t.Fatalf("round %d: a schema was refused:\n%s", round, p.stderr)
		}
	}
	b, _ := startRegistry(t, args...)
	alone, url := startRegistry(t, "registry", "--brokers", b.addr, "--listen", ":0")
	for n, want := range acknowledged {
		if got := postSchema(url+"/subjects/s", n); got != want {
			t.Errorf("schema %d is %s, and was acknowledged as %s", n, got, want)
		}
	}
	for _, p := range []*process{alone, b} {
		if err := p.stop(syscall.SIGTERM); err != nil {
			t.Errorf("%v\n%s", err, p.stderr)
		}
	}
}

func TestFlagsOfTheRegistryNeedTheRegistry(t *testing.T) {
	root := newRoot(new(cli.Flags))
	root.SetArgs([]string{"broker", "--listen", "127.0.0.1:0", "--registry-topic", "t"})
	if err := root.ExecuteContext(t.Context()); err == nil || err.Error() != "--registry-topic needs --registry" {
		t.Errorf("got %v", err)
	}
}

func TestIntegrationTheGuideOfTheRegistry(t *testing.T) {
	testkit.Program(t, "curl")
	_, url := startRegistry(t, "broker", "--listen", "127.0.0.1:0", "--registry", "--registry-listen", ":0")
	for _, e := range examplesOf(t, "../../docs/guide/registry.md") {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(e.command, "localhost:8081", url)).Output()
		if err != nil || !pattern(e.want).MatchString(string(out)+"\n") {
			t.Errorf("%s\nprints %s, %v\nwant %s", e.command, out, err, e.want)
		}
	}
}
