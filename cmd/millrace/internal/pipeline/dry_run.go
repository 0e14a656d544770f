// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// quietTime is how long a dry run waits for the source's next record before it ends.
const quietTime = 10 * time.Second

var (
	errLimit = errors.New("--limit is reached")
	errQuiet = fmt.Errorf("no record came for %v", quietTime)
)

// A previewer is a source that can show records without the side effects of reading them.
type previewer interface {
	Preview(context.Context, *connect.Task, connect.Output) error
}

// A preview receives the records of a source in a dry run. It neither loads nor stores the source's positions.
type preview struct {
	out, notes io.Writer
	step       connect.Step
	topic      string
	limit      int
	tolerates  bool
	quiet      *time.Timer

	shown, dropped, rejected int
	failed                   error
}

// dryRun prints the records that the sink would get. It opens no sink and starts no worker.
func (p *pipeline) dryRun(ctx context.Context, s *session) error {
	step, err := p.steps(ctx)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	all := chain(p.sink.options, p.source.options)
	v := &preview{
		out: s.out, notes: s.notes, step: step, topic: p.firstTopic(), limit: s.limit, quiet: time.AfterFunc(quietTime, func() { stop(errQuiet) }),
		tolerates: strings.EqualFold(all["errors.tolerance"], "all") || all["errors.tolerance"] == "" && all[deadLetters] != "",
	}
	defer v.quiet.Stop()
	err = p.feed(ctx, s, v)
	why := ""
	switch {
	case errors.Is(v.failed, errLimit):
		why = "; " + errLimit.Error()
	case v.failed == nil && errors.Is(context.Cause(ctx), errQuiet):
		why = "; " + errQuiet.Error()
	case err != nil:
		return err
	}
	_, err = fmt.Fprintf(s.notes, "dry run: %s shown, %d dropped, %d rejected%s. Nothing was written.\n", cli.Count(v.shown, "record"), v.dropped, v.rejected, why)
	return err
}

func (p *pipeline) feed(ctx context.Context, s *session, v *preview) error {
	var source connect.SourceConnector = topicSource{pipeline: p, flags: s.flags, untilEnd: true}
	if !p.source.isTopic() {
		c, err := p.build(p.configs()[0])
		if err != nil {
			return err
		}
		source = c.Source
	}
	log := slog.New(slog.NewTextHandler(s.notes, &slog.HandlerOptions{Level: slog.LevelWarn}))
	task := &connect.Task{Connector: p.name, Count: 1, Log: log, Reject: v.reject}
	if harmless, ok := source.(previewer); ok {
		return harmless.Preview(ctx, task, v)
	}
	if consuming, ok := source.(interface{ Consumes() bool }); !ok || !consuming.Consumes() {
		return source.Read(ctx, task, v)
	}
	const cause = "a dry run can't read the source %s, because that would consume its records or change it"
	if len(p.tests) == 0 {
		return fmt.Errorf(cause+": add tests to the pipeline file, and it shows their inputs instead", p.source.plugin.Name)
	}
	_, err := fmt.Fprintf(s.notes, cause+". These are the inputs of the tests.\n", p.source.plugin.Name)
	v.tolerates = true // a test may expect an error
	for _, t := range p.tests {
		for i := 0; i < len(t.input) && err == nil; i++ {
			err = v.Send(p.inputOf(t.input[i]))
		}
	}
	return err
}

func (*preview) Position(connect.Part, any) (bool, error) { return false, nil }
func (v *preview) Mark(connect.Part, any) error           { return v.failed }
func (v *preview) Commit() error                          { return v.failed }

func (v *preview) Send(r connect.Record) error {
	if v.failed != nil {
		return v.failed
	}
	v.quiet.Reset(quietTime)
	if r.Topic == "" {
		r.Topic = v.topic
	}
	in := r
	switch keep, err := v.step(&r); {
	case err != nil:
		return v.reject(in, fmt.Errorf("%w, in %.300s", err, show(in)))
	case !keep:
		v.dropped++
		return nil
	}
	v.shown++
	return v.print(v.out, string(show(r)))
}

func (v *preview) reject(_ connect.Record, cause error) error {
	if v.rejected++; !v.tolerates {
		v.failed = cause
		return cause
	}
	return v.print(v.notes, "rejected: "+cli.Clean(cause.Error()))
}

func (v *preview) print(w io.Writer, line string) error {
	if _, v.failed = fmt.Fprintln(w, line); v.failed == nil && v.shown+v.rejected == v.limit {
		v.failed = errLimit
	}
	return v.failed
}

// show returns a record as a line of JSON, in the format that pipeline tests use for records.
func show(r connect.Record) jsondoc.Value {
	var o jsondoc.Object
	if r.Topic != "" {
		o = o.Set("topic", jsondoc.String(r.Topic))
	}
	o = showData(showData(o, "key", r.Key), "value", r.Value)
	if len(r.Headers) > 0 {
		o = o.Set("headers", showHeaders(r.Headers))
	}
	line := jsontext.Value(o.Value())
	_ = line.Compact() // cannot fail: the JSON is valid
	return jsondoc.Value(line)
}

func showHeaders(headers connect.Headers) jsondoc.Value {
	var o jsondoc.Object
	for _, h := range headers {
		o = showData(o, h.Key, h.Value)
	}
	return o.Value()
}

func showData(o jsondoc.Object, name string, data []byte) jsondoc.Object {
	if !utf8.Valid(data) {
		return o.Set(name+"_base64", jsondoc.String(base64.StdEncoding.EncodeToString(data)))
	}
	return o.Set(name, jsondoc.Of(data))
}
