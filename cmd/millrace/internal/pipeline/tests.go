// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
)

// A test is a test case in a pipeline file. It holds input records for the pipeline's transforms and mapping, and the
// records that the sink should receive.
type test struct {
	name, where   string
	input, output []example
	failure       string // a substring of the error that the input should cause
}

// An example is a record in a test. For an expected record, only the given parts are compared.
type example struct {
	connect.Record
	given map[string]*yaml.Node
}

func (l *loader) test(n *yaml.Node) test {
	f := l.fields(n, "a test", "name", "input", "output", "error")
	t := test{name: cmp.Or(l.text(f["name"], "name"), "test"), where: l.at(n.Line), failure: l.text(f["error"], "error")}
	t.input, t.output = l.examples(f["input"], "input"), l.examples(f["output"], "output")
	if len(t.input) == 0 || f["output"] == nil && t.failure == "" {
		l.fail(n, `a test needs input, and output or error; "output: []" expects no record`)
	}
	return t
}

func (l *loader) examples(n *yaml.Node, what string) (all []example) {
	for _, item := range l.items(n, what) {
		f := l.fields(item, "a record", "value", "key", "headers", "topic", "timestamp")
		r := connect.Record{Topic: l.text(f["topic"], "topic"), Key: l.data(f["key"]), Value: l.data(f["value"])}
		for name, value := range l.pairs(f["headers"], "headers") {
			r.Headers = append(r.Headers, connect.Header{Key: name.Value, Value: l.data(value)})
		}
		if text := l.text(f["timestamp"], "timestamp"); text != "" {
			if t, err := time.Parse(time.RFC3339, text); err == nil {
				r.Timestamp = t.UnixMilli()
			} else if r.Timestamp, err = strconv.ParseInt(text, 10, 64); err != nil {
				l.fail(f["timestamp"], "timestamp: %q is neither milliseconds nor a time such as 2024-02-29T12:00:00Z", text)
			}
		}
		all = append(all, example{r, f})
	}
	return all
}

// inputOf returns an input of a test as the source would send it.
func (p *pipeline) inputOf(e example) connect.Record {
	topic := p.firstTopic()
	if topics := list(p.source.options["topics"]); len(topics) > 0 {
		topic = topics[0]
	}
	e.Topic = cmp.Or(e.Topic, topic)
	return e.Record
}

// An outcome is the result of a test.
type outcome struct {
	Name        string   `json:"name"`
	Passed      bool     `json:"passed"`
	Differences []string `json:"differences,omitempty"`

	where string
}

func (p *pipeline) runTests(ctx context.Context) (all []outcome, _ error) {
	step, err := p.steps(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range p.tests {
		differences := p.runTest(t, step)
		all = append(all, outcome{t.name, len(differences) == 0, differences, t.where})
	}
	return all, nil
}

func (p *pipeline) runTest(t test, step connect.Step) (differences []string) {
	var got []connect.Record
	failed := false
	for i, in := range t.input {
		r := p.inputOf(in)
		switch keep, err := step(&r); {
		case err != nil && t.failure != "" && strings.Contains(err.Error(), t.failure):
			failed = true
		case err != nil:
			differences = append(differences, fmt.Sprintf("input %d: %v", i+1, err))
		case keep:
			got = append(got, r)
		}
	}
	if t.failure != "" && !failed {
		differences = append(differences, fmt.Sprintf("no input fails with %q", t.failure))
	}
	if len(differences) > 0 { // after a failed record, the rest would be compared with the wrong expected records
		return differences
	}
	return compareRecords(got, t.output)
}

func printOutcomes(w io.Writer, all []outcome) error {
	var b strings.Builder
	for _, o := range all {
		if o.Passed {
			fmt.Fprintf(&b, "ok    %s\n", cli.Clean(o.Name))
			continue
		}
		fmt.Fprintf(&b, "FAIL  %s%s\n", o.where, cli.Clean(o.Name))
		for _, line := range o.Differences {
			fmt.Fprintf(&b, "      %s\n", cli.Clean(line))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
