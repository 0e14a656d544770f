// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

const operatorDir = "testdata/operator"

// TestOperatorToolsPrintTheSame runs the lines of commands.txt on both brokers, and compares what the tools print.
func TestOperatorToolsPrintTheSame(t *testing.T) {
	if !testkit.Long() || !*withKafka {
		t.Skip("needs MILLRACE_TIER=long and Apache Kafka")
	}
	script, err := os.ReadFile(operatorDir + "/commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	brokers, run := startBrokers(t), startTools(t)
	for line := range strings.Lines(string(script)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		command, only, _ := strings.Cut(line, " | ")
		on := func(broker string) []string { return comparedLines(run(command, brokers[broker]), only) }
		want, got := on(apache), on(bundled)
		if !slices.Equal(want, got) && (strings.Contains(command, "describe") || strings.Contains(command, "--list")) {
			want = on(apache) // its broker shows a change a little after its controller has made it
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-Apache Kafka +Millrace):\n%s", command, diff)
		}
		if only != "" && len(got) == 1 {
			t.Errorf("%s prints nothing like %s", command, only)
		}
		t.Logf("%s: %.200q", command, strings.Join(got, "; "))
	}
}

// startTools starts the JVM of the tools, and returns a function that runs a command on a broker.
func startTools(t *testing.T) func(command, addr string) string {
	cmd := kafkatest.Java(t, operatorDir+"/Tools.java")()
	cmd.Dir, cmd.Stderr = operatorDir, t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
	})
	answers := bufio.NewReader(out)
	return func(command, addr string) string {
		if !strings.Contains(command, "BROKER") {
			command = strings.Replace(command+" ", " ", " --bootstrap-server BROKER ", 1)
		}
		_, sendErr := fmt.Fprintln(in, strings.ReplaceAll(command, "BROKER", addr))
		answer, err := answers.ReadString(0)
		if err := errors.Join(sendErr, err); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		_, port, _ := net.SplitHostPort(addr)
		return strings.ReplaceAll(answer[:len(answer)-1], port, "PORT")
	}
}

// toolNoise are the lines of a tool's log and of Java's stack traces.
var toolNoise = regexp.MustCompile(`(?m)^(\[?\d[\d:-]{7}|\s+at |\s+\.\.\. ).*`)

// comparedLines returns the lines of a tool's output, or the matches of only, sorted and with single spaces.
func comparedLines(output, only string) (lines []string) {
	output = toolNoise.ReplaceAllString(output, "")
	if only != "" {
		output = strings.Join(regexp.MustCompile(only+`|exit \d+$`).FindAllString(output, -1), "\n")
	}
	for _, f := range fields(output) {
		lines = append(lines, strings.Join(f, " "))
	}
	slices.Sort(lines)
	return lines
}
