// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// parseTopology reads subtopologies separated by "|". The words of one are a source topic, <repartition source (a digit
// after it fixes its partitions), >repartition sink, +changelog, and "=", which joins the inputs before it.
func parseTopology(text string) *Topology {
	t := new(Topology)
	for i, line := range strings.Split(text, "|") {
		s, g := Subtopology{SubtopologyID: fmt.Sprint(i)}, CopartitionGroup{}
		for word := range strings.FieldsSeq(line) {
			switch word[0] {
			case '<':
				g.RepartitionSourceTopics = append(g.RepartitionSourceTopics, int16(len(s.RepartitionSourceTopics)))
				s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, kmsg.TopicInfo{Topic: word[1:2], NumPartitions: int32((word + "0")[2] - '0')})
			case '>':
				s.RepartitionSinkTopics = append(s.RepartitionSinkTopics, word[1:])
			case '+':
				s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: word[1:]})
			case '=':
				s.CopartitionGroups = append(s.CopartitionGroups, g)
			default:
				g.SourceTopics, s.SourceTopics = append(g.SourceTopics, int16(len(s.SourceTopics))), append(s.SourceTopics, word)
			}
		}
		t.Subtopologies = append(t.Subtopologies, s)
	}
	return t
}

func TestLayout(t *testing.T) {
	for _, c := range []struct{ name, topology, want string }{
		{"partitions follow a chain in any order", "<s +c | <r >s | two five >r", "c=5 r=5 s=5"},
		{"a fixed number is passed on", "two >r | <r7 >s | <s", "r=7 s=7"},
		{"a joined source topic decides", "five >r | two <r = +c", "c=2 r=2"},
		{"of joined repartition topics the largest decides", "two >r | five >s | <r <s =", "r=5 s=5"},
		{"a fixed number decides in its own join only", "two >r >t | five >s | <r3 <s = | <t9", "r=3 s=3 t=9"},
		{"a foreign-key join is a cycle", "two <s = >r | five <r = >s", "r=5 s=2"},
		{"a source topic serves as a changelog", "two five +two +c", "c=5"},
		{"joined topics differ", "two five =", "Joined topics do not have the same number of partitions: two has 2, five has 5."},
		{"a changelog has too few partitions", "five +two", "Internal topic two has 2 partitions, but the topology needs 5."},
		{"source topics are missing", "e d c b a two +f", "Source topics a, b, c and 2 additional topics are missing."},
		{"there are too many tasks", "huge | two", "The topology has more than 50000 tasks."},
		{"a cycle has no source", "<r >s | <s >r", "no source topic leads to repartition topic r"},
		{"a topic is read twice", "two | two", `subtopologies "0" and "1" both read topic two`},
		{"there are too many subtopologies", strings.Repeat("|", 4000), "it has 4001 subtopologies, and the limit is 4000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := outcome(t, parseTopology(c.topology)); got != c.want {
				t.Errorf("layout of %.80s = %s, want %s", c.topology, got, c.want)
			}
		})
	}
}

// outcome returns what is wrong with a topology, or the topics with which it gets ready.
func outcome(t *testing.T, topology *Topology) string {
	if err := Check(topology); err != nil {
		return err.Error()
	}
	topics := map[string]int32{"two": 2, "five": 5, "huge": maxTasks}
	partitions := func(name string) int32 { return topics[name] }
	var made []string
	for _, m := range NewLayout(topology, partitions).Missing {
		topics[m.Topic], made = m.NumPartitions, append(made, fmt.Sprint(m.Topic, "=", m.NumPartitions))
	}
	if p := NewLayout(topology, partitions).Problem; p != nil {
		if made != nil {
			t.Errorf("%v were created in vain", made)
		}
		return p.StatusDetail
	}
	return strings.Join(made, " ")
}

func TestACopartitionGroupNamesInputsOnly(t *testing.T) {
	for _, index := range []int16{-1, 1} {
		topology := parseTopology("two =")
		topology.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = index
		if Check(topology) == nil {
			t.Errorf("Check accepts index %d among one topic", index)
		}
	}
}
