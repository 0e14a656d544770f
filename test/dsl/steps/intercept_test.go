// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// layer appends a suffix to values that are written, and removes it from those that are read.
func layer(suffix string) processor.Interceptor {
	return processor.Interceptor{
		Read: func(r *processor.Intercepted) error {
			var ok bool
			if r.Value, ok = bytes.CutSuffix(r.Value, []byte(suffix)); !ok {
				return errDown
			}
			return nil
		},
		Write: func(r *processor.Intercepted) error {
			r.Value = append(r.Value, suffix...)
			return nil
		},
	}
}

func TestInterceptorsSeeEachRecordOnceAndNest(t *testing.T) {
	top, table := processor.NewTopology("app"), topic.Of[string, string]("table")
	kstream.From(top, in) // a second source of the topic
	kstream.From(top, in).Repartition("r").
		JoinGlobal(ktable.Global(top, "g", table), func(k, _ string) string { return k }, func(a, b string) string { return a + b }).
		ToChosen(func(record) string { return "out" })
	var seen []string
	note := func(r *processor.Intercepted) error {
		seen = append(seen, fmt.Sprintf("%s %d %d %v %s", r.Topic, r.Partition, r.Offset, r.Internal, r.Value))
		r.Timestamp++
		return nil
	}
	d := testdriver.New(t, top, processor.Config{Interceptors: []processor.Interceptor{layer("]"), layer(")"), {Read: note, Write: note}}})
	d.Pipe(table, record{Key: "a", Value: "t)]"})
	pipe(d, "a)]")
	equal(t, "results", d.ReadAll(out), []record{{Key: "a", Value: "at)]", Timestamp: 4}})
	equal(t, "seen", seen, []string{
		"table -1 0 false t", "in 0 0 false a", "app-r-repartition -1 -1 true a", "app-r-repartition 0 0 true a", "out -1 -1 false at",
	})
}

func TestAnInterceptorThatWritesInPlaceLeavesTheProgramsValuesAlone(t *testing.T) {
	top := processor.NewTopology("app")
	s := kstream.From(top, in).MapValues(func(v string) string { return map[string]string{"a": "constant"}[v] })
	s.To(out)
	s.To(out)
	next := func(r *processor.Intercepted) error {
		for _, b := range [][]byte{r.Key, r.Value} {
			if b == nil {
				return errDown
			}
			for i := range b {
				b[i]++
			}
		}
		return nil
	}
	d := testdriver.New(t, top, processor.Config{Interceptors: []processor.Interceptor{{Write: next}}})
	d.Pipe(in, record{})
	d.Pipe(in, record{Key: "k", Value: "a"})
	changed := record{Key: "l", Value: "dpotubou"}
	equal(t, "results", d.ReadAll(out), []record{{}, {}, changed, changed})
}

func TestFailuresOfInterceptorsMeetThePolicies(t *testing.T) {
	for want, f := range map[string]func(*processor.Intercepted) error{
		"interceptor: down": func(*processor.Intercepted) error { return errDown },
		"intercept_test.go": func(*processor.Intercepted) error { panic("no") },
		"cannot be changed": func(r *processor.Intercepted) error { r.Topic = "other"; return nil },
		"is negative":       func(r *processor.Intercepted) error { r.Timestamp = -1; return nil },
	} {
		top := topology(func(s stream) stream { return s })
		for _, cfg := range []processor.Config{
			{Interceptors: []processor.Interceptor{layer("!"), {Read: f}}, OnDecodeError: processor.DeadLetter("dead")},
			{Interceptors: []processor.Interceptor{layer("!"), {Write: f}}, OnProduceError: processor.DeadLetter("dead")},
		} {
			d := testdriver.New(t, top, cfg)
			pipe(d, "a!")
			letters := d.ReadAll(dead)
			equal(t, "results", values(d.ReadAll(out)), "")
			equal(t, "dead letters", values(letters), "a!")
			says(t, header(letters[0], "__streams.errors.message"), want)
			says(t, testdriver.New(t, top, processor.Config{Interceptors: cfg.Interceptors}).TryPipe(in, record{Value: "a!"}), want)
		}
	}
}

func TestAFailedReadWaitsForItsTurn(t *testing.T) {
	r := newRig(t, topology(func(s stream) stream { return s }))
	r.cfg.Interceptors = []processor.Interceptor{layer("!")}
	r.start()
	says(t, r.Process("in", raws("a! b c!")), "offset 1 of in-0")
	equal(t, "results", r.written, []string{"a!"})
}

func TestADeadLetterIsAsFetchedAndIsReadAgainAtAReplay(t *testing.T) {
	r := newRig(t, topology(func(s stream) stream { return s.TryMapValues(failing(2)).OnError(buried) }))
	letter := task.Letter{Record: raws("a!")[0]}
	r.cfg.Report = func(e *task.RecordError) { letter.From.Topic, letter.Step = e.Topic, e.Node }
	r.cfg.Interceptors = []processor.Interceptor{{Read: layer("!").Read, Write: layer("?").Write}}
	r.start()
	r.process("a!")
	_, err := r.Punctuate(1)
	r.must(err)
	r.must(r.Replay(letter))
	equal(t, "the dead letter and the result", r.written, []string{"a!", "a?"})
}

func TestAHeaderMayBeAPartOfTheWrittenRecord(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream { return s }), processor.Config{Interceptors: []processor.Interceptor{{
		Write: func(r *processor.Intercepted) error {
			r.Headers = r.Headers.With("name", r.Value[:1])
			return nil
		},
	}}})
	pipe(d, "a1 b1")
	equal(t, "header of the first result", header(d.ReadAll(out)[0], "name"), "a")
}
