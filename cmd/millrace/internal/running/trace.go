// SPDX-License-Identifier: Apache-2.0

package running

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
)

func newTrace(c *Client) *cobra.Command {
	return &cobra.Command{
		Use: "trace KEY...", Short: "Follow the records of a key through a running application", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Follow the records of a key through the topology, on all instances, until interrupted. The trace
shows what each operator gets and sends, and why a record is dropped, is late or meets no row.
It shows records as they are processed, before their commit.

Write keys as text, struct keys as JSON, and a missing key as null. If an operator changes the
key, give the new key too, to follow the record beyond the repartition topic.`,
		Example: `  millrace app trace alice
  millrace app trace alice tea
  millrace app trace '{"shop":7,"order":42}' --json`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, keys []string) error {
			err := c.trace(cmd.Context(), keys, cmd.OutOrStdout())
			if cmd.Context().Err() != nil {
				return nil // an interrupt is the normal way to end
			}
			return err
		},
	}
}

// A traceEvent has the fields of all events of a trace.
type traceEvent struct {
	keytrace.Passage
	Instance string           `json:"instance"`
	Address  string           `json:"address"`
	Patterns []partialMatches `json:"patterns"`
	State    string           `json:"state"`
	Error    string           `json:"error"`
	Count    int64            `json:"count"`
	Detail   string           `json:"detail"`
}

func (e *traceEvent) where() string { return cmp.Or(e.Address, e.Instance, "this instance") }

// trace prints the events of a trace as they arrive.
func (c *Client) trace(ctx context.Context, keys []string, w io.Writer) error {
	body, err := c.open(ctx, "/api/trace", url.Values{"key": keys})
	if err != nil {
		return err
	}
	defer body.Close()
	err = events(body, func(name string, data []byte) error {
		var e traceEvent
		if err := json.Unmarshal(data, &e); err != nil {
			return err
		}
		if name == "problem" {
			return errors.New(e.Detail)
		}
		err := c.printTraced(w, name, data, describeEvent(name, &e))
		for i := 0; i < len(e.Patterns) && err == nil; i++ {
			err = c.printMatches(ctx, w, e.Patterns[i])
		}
		return err
	})
	if err == nil || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the instance has closed the connection")
	}
	return fmt.Errorf("the trace has ended: %w", err)
}

// printTraced prints an event: its data with --json, and otherwise the given lines.
func (c *Client) printTraced(w io.Writer, name string, data jsontext.Value, lines []string) error {
	if c.flags.JSON {
		_, err := fmt.Fprintf(w, "{%q:%s}\n", name, data)
		return err
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(cli.Clean(line) + "\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// partialMatches holds the committed partial matches of one key in the store of a pattern.
type partialMatches struct {
	Store   string         `json:"store"`
	Key     string         `json:"key"`
	Matches jsontext.Value `json:"value,omitzero"`
	Error   string         `json:"error,omitzero"`
}

// printMatches queries and prints the matches that m names.
func (c *Client) printMatches(ctx context.Context, w io.Writer, m partialMatches) error {
	var r row
	err := c.Get(ctx, "/api/stores/"+url.PathEscape(m.Store)+"/row?"+url.Values{"key": {m.Key}, "timeout": {"2s"}}.Encode(), &r)
	switch p, _ := errors.AsType[*problem](err); {
	case err == nil:
		m.Matches = r.Value
	case p != nil && p.Type == "urn:millrace:no-such-key":
		m.Matches = jsontext.Value("[]")
	default:
		m.Error = err.Error()
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	text := cmp.Or(string(m.Matches), "not known: "+m.Error)
	return c.printTraced(w, "matches", data, []string{fmt.Sprintf("Committed partial matches of %s in %s: %s", m.Key, m.Store, text)})
}

func describeEvent(name string, e *traceEvent) []string {
	switch {
	case name == "begin":
		return []string{"Records are shown before their commit: after a failure, they may be processed and shown again."}
	case name == "passage":
		return describePassage(e)
	case name == "skipped":
		return []string{"", fmt.Sprintf("INCOMPLETE: %s has skipped %d passages, which came faster than they could be shown.", e.where(), e.Count)}
	case name != "instance":
		return nil
	case e.State == "traced":
		return []string{fmt.Sprintf("Tracing on %s.", e.where())}
	case e.State == "left":
		return []string{fmt.Sprintf("%s has left the application.", e.where())}
	}
	return []string{fmt.Sprintf("INCOMPLETE: the records on %s are not shown: %s", e.where(), e.Error)}
}

// describePassage returns a heading, and a line for each input, result and note. It omits an input that is the last
// record above it.
func describePassage(e *traceEvent) []string {
	cause := e.Cause
	if in := e.Input; in != nil {
		cause = fmt.Sprintf("%s:%d:%d", in.Topic, in.Partition, in.Offset)
	}
	lines := []string{"", fmt.Sprintf("%s  task %s on %s  %s", cause, e.Task, e.where(), at(e.Time))}
	width, last, others := 0, "", []string{}
	for _, s := range e.Steps {
		width = max(width, len(s.Operator))
	}
	for _, s := range e.Steps {
		add := func(what, text string) {
			lines = append(lines, fmt.Sprintf("  %-*s  %-9s  %s", width, s.Operator, what, text))
		}
		offer := func(key *string) {
			if key != nil && !slices.Contains(others, *key) {
				others = append(others, *key)
			}
		}
		if s.Got != nil && (describeRecord(s.Got) != last || len(s.Sent)+len(s.Notes) == 0) {
			last = describeRecord(s.Got)
			add("got", last)
		}
		for _, n := range s.Notes {
			add(string(n.Outcome), describeNote(n))
			offer(n.Follow)
		}
		for _, r := range s.Sent {
			last = describeRecord(r)
			add("sent", last)
			offer(r.Follow)
		}
	}
	if e.Omitted > 0 {
		lines = append(lines, fmt.Sprintf("  INCOMPLETE: %d more records or notes are not shown.", e.Omitted))
	}
	if len(others) > 0 {
		lines = append(lines, "  Other keys, which you can add as arguments: "+strings.Join(others, ", "))
	}
	return lines
}

func describeRecord(r *keytrace.Record) string {
	text := plain(r.Key)
	switch w := r.Window; {
	case w == nil:
	case w.End != nil:
		text += " [" + at(w.Start) + "/" + at(*w.End) + "]"
	case w.Index != nil:
		text += fmt.Sprintf(" [count window %d]", *w.Index)
	}
	text += " = " + cmp.Or(string(r.Value), "(deleted)")
	if r.Truncated {
		text += " (truncated)"
	}
	if r.Combined > 0 {
		text += fmt.Sprintf(" (partial aggregate; records: %d)", r.Combined)
	}
	return text + " at " + at(r.Timestamp)
}

func describeNote(n keytrace.Note) string {
	text := n.Text
	if n.Key != nil {
		text += " " + plain(n.Key)
	}
	if w := n.Window; w != nil {
		verb := "closes"
		if w.Watermark >= w.ClosesAt {
			verb = "closed"
		}
		text += fmt.Sprintf(": [%s/%s] %s at %s; the watermark is %s", at(w.Start), at(w.End), verb, at(w.ClosesAt), at(w.Watermark))
	}
	return text
}
