// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

const (
	toxiproxy     = "github.com/Shopify/toxiproxy/v2/cmd/server@v2.11.0"
	toxiproxyAddr = "127.0.0.1:8474"
)

// saramaAddr is where sarama's tests expect the proxy of a broker.
func saramaAddr(id int) string { return fmt.Sprintf("127.0.0.1:%d", 29090+id) }

// TestClusterPassesTheTestsOfSarama runs sarama's functional tests on five brokers behind Toxiproxy, as its docker-compose.yml has them.
func TestClusterPassesTheTestsOfSarama(t *testing.T) {
	programs, inside := isolate(t, func(dir string) {
		buildSuite(t, dir, "github.com/IBM/sarama", "-tags=functional")
		if err := command(t.Context(), dir, "env", "GOBIN="+dir, "go", "install", toxiproxy); err != nil {
			t.Fatalf("build Toxiproxy: %v", err)
		}
	})
	if !inside {
		return
	}
	c := startCluster(t, filepath.Join(programs, "millrace"), 5, func(id int) []string {
		return []string{"--advertise", saramaAddr(id), "--set", "default.replication.factor=2", "--set", "min.insync.replicas=1"}
	})
	startToxiproxy(t, filepath.Join(programs, "server"), c)
	suite := exec.CommandContext(t.Context(), filepath.Join(programs, "suite"))
	suite.Env = append(os.Environ(), "TOXIPROXY_ADDR=http://"+toxiproxyAddr, "KAFKA_VERSION="+kafkanode.Version)
	serveCompose(t, suite, c)
	runSuite(t, suite, "testdata/cluster/sarama.txt")
}

// startToxiproxy runs a proxy before each broker until the test ends.
func startToxiproxy(t *testing.T, exe string, c *cluster) {
	t.Helper()
	var proxies []map[string]any
	for i, addr := range c.addrs {
		proxies = append(proxies, map[string]any{"name": fmt.Sprintf("kafka%d", i+1), "listen": saramaAddr(i + 1), "upstream": addr, "enabled": true})
	}
	config := filepath.Join(t.TempDir(), "proxies.json")
	text, err := json.Marshal(proxies)
	c.must(errors.Join(err, os.WriteFile(config, text, 0o644)))
	host, port, _ := net.SplitHostPort(toxiproxyAddr)
	cmd := exec.CommandContext(t.Context(), exe, "-host", host, "-port", port, "-config", config)
	c.must(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	c.must(until(t.Context(), "Toxiproxy", func() bool {
		conn, err := net.Dial("tcp", toxiproxyAddr)
		return err == nil && conn.Close() == nil
	}))
}

// composeScript is the suite's "docker". It sends its arguments to the test, and prints the file that the answer names.
const composeScript = `#!/bin/sh
echo "$@" >&3
read -r code file <&4
while [ -n "$file" ] && read -r line; do echo "$line"; done <"${file:-/dev/null}"
exit "$code"
`

// serveCompose lets the suite stop and start brokers and read their logs, which it does by "docker compose".
// The suite's PATH has nothing else, so it can't reach a real Docker.
func serveCompose(t *testing.T, suite *exec.Cmd, c *cluster) {
	t.Helper()
	dir := t.TempDir()
	requests, theirRequests, requestsErr := os.Pipe()
	theirAnswers, answers, answersErr := os.Pipe()
	c.must(errors.Join(requestsErr, answersErr, os.WriteFile(filepath.Join(dir, "docker"), []byte(composeScript), 0o755)))
	suite.Env, suite.ExtraFiles = append(suite.Env, "PATH="+dir), []*os.File{theirRequests, theirAnswers}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(requests); lines.Scan(); {
			answer := "1"
			if file, err := c.compose(lines.Text()); err != nil {
				t.Errorf("docker %s: %v", lines.Text(), err)
			} else {
				answer = "0 " + file
			}
			_, _ = io.WriteString(answers, answer+"\n")
		}
	}()
	t.Cleanup(func() {
		_ = errors.Join(theirRequests.Close(), requests.Close())
		<-done
		_ = errors.Join(theirAnswers.Close(), answers.Close())
	})
}

// compose does what the arguments of docker say, and returns the file to print, if any.
func (c *cluster) compose(args string) (file string, err error) {
	var id int
	is := func(format string, values ...any) bool {
		_, err := fmt.Sscanf(args, format, values...)
		return err == nil
	}
	switch {
	case is("compose stop kafka-%d", &id):
		c.stop(id)
		return "", nil
	case is("compose start kafka-%d", &id):
		return "", c.start(id)
	case is("compose logs --since %s kafka-%d", new(string), &id):
		return c.path(id, ".log"), nil
	}
	return "", errors.New("unknown command")
}
