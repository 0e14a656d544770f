// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
)

// TestClusterIsRunWithKafkasTools follows the script tools.txt, whose head explains it.
func TestClusterIsRunWithKafkasTools(t *testing.T) {
	onBothClusters(t, func(t *testing.T, c *cluster) {
		text, err := os.ReadFile("testdata/cluster/tools.txt")
		c.must(err)
		s := &toolScript{cluster: c, tool: startTools(t)}
		own := regexp.MustCompile(`(?m)^(\t?)on `+path.Base(t.Name())+`: `).ReplaceAllString(string(text), "$1")
		for _, step := range scriptStep.FindAllString(othersLine.ReplaceAllString(own, ""), -1) {
			lines := strings.Split(strings.TrimSpace(step), "\n\t")
			s.step(lines[0], lines[1:])
		}
	})
}

var (
	scriptStep = regexp.MustCompile(`(?m)^\w.*\n(\t.*\n)*`)
	othersLine = regexp.MustCompile(`(?m)^on \w+: .*\n(\t.*\n)*|^\ton \w+: .*\n`)
)

type toolScript struct {
	*cluster
	tool func(command, addr string) string
}

func (s *toolScript) step(line string, want []string) {
	words := strings.Fields(line)
	number := func(i int) int {
		n, err := strconv.Atoi(words[i])
		s.must(err)
		return n
	}
	switch words[0] {
	case "start":
		s.must(s.start(number(1)))
	case "stop":
		s.stop(number(1))
	case "kill":
		s.kill(number(1))
	case "fill":
		s.fill(words[1], number(2))
	case "until":
		s.prints(words[1:], want, true)
	default:
		s.prints(words, want, false)
	}
}

// fill writes records of 100 kB to partition 0 of a topic, each in a batch of its own.
func (s *toolScript) fill(topic string, records int) {
	cl := s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordDeliveryTimeout(time.Minute))
	defer cl.Close()
	for range records {
		s.must(cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, 100_000)}).FirstErr())
	}
}

// allTo returns a plan that gives every partition the same replicas.
func (s *toolScript) allTo(replicas string) string {
	topics, err := kadm.NewClient(s.client()).ListTopicsWithInternal(s.t.Context())
	s.must(err)
	var moves []string
	topics.EachPartition(func(p kadm.PartitionDetail) {
		moves = append(moves, fmt.Sprintf(`{"topic":%q,"partition":%d,"replicas":%s}`, p.Topic, p.Partition, replicas))
	})
	return `{"version":1,"partitions":[` + strings.Join(moves, ",") + "]}"
}

// prints runs a tool on broker 1, and with repeat again until its output is as wanted.
func (s *toolScript) prints(words, want []string, repeat bool) {
	line := strings.Join(words, " ")
	for i, word := range words {
		if word == "ALL-TO-1-AND-2" {
			word = s.allTo("[1,2]")
		}
		if word[0] == '{' {
			words[i] = filepath.Join(s.dir, "argument.json")
			s.must(os.WriteFile(words[i], []byte(word), 0o644))
		}
	}
	var output string
	var unmet []string
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Patience)
	defer cancel()
	_ = until(ctx, line, func() bool {
		output = ""
		for _, f := range fields(toolNoise.ReplaceAllString(s.tool(strings.Join(words, " "), s.addrs[0]), "")) {
			output += strings.Join(f, " ") + "\n"
		}
		unmet = unmetPatterns(output, want)
		return len(unmet) == 0 || !repeat
	})
	s.t.Logf("%s\n%s", line, output)
	if len(unmet) > 0 {
		s.t.Errorf("the output above does not meet:\n%s", strings.Join(unmet, "\n"))
	}
}

// unmetPatterns returns those of a step's patterns that its output does not meet.
func unmetPatterns(output string, patterns []string) (unmet []string) {
	if !strings.Contains(fmt.Sprint(patterns), "exit ") {
		patterns = append([]string{"^exit 0$"}, patterns...)
	}
	for _, p := range patterns {
		pattern, absent := strings.CutPrefix(p, "not ")
		if regexp.MustCompile("(?m)"+pattern).MatchString(output) == absent {
			unmet = append(unmet, p)
		}
	}
	return unmet
}
