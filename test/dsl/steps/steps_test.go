// SPDX-License-Identifier: Apache-2.0

// Package steps tests RetryLater, the steps that thin a stream out, headers and interceptors.
package steps

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

type (
	stream = *kstream.KStream[string, string]
	record = processor.Record[string, string]
)

const ms = time.Millisecond

var (
	in   = topic.Of[string, string]("in")
	out  = topic.Of[string, string]("out")
	dead = topic.Of[string, string]("dead")

	errDown = errors.New("down")
)

// topology sends what build makes of the topic in to the topic out.
func topology(build func(stream) stream) *processor.Topology {
	top := processor.NewTopology("app")
	build(kstream.From(top, in)).To(out)
	return top
}

// pipe sends records whose keys are the first letters of their values.
func pipe(d *testdriver.Driver, values string) {
	for v := range strings.FieldsSeq(values) {
		d.Pipe(in, record{Key: v[:1], Value: v})
	}
}

func values(records []record) string {
	var all []string
	for _, r := range records {
		all = append(all, r.Value)
	}
	return strings.Join(all, " ")
}

func header(r record, name string) string { return processor.Headers(r.Headers).Text(name) }

func named(name string) []processor.Header {
	return []processor.Header{{Key: "name", Value: []byte(name)}}
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

func says(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %q in it", got, want)
	}
}

func value(_, v string) string { return v }

func present(v opt.V[string]) string { return v.Value }

func fails(string) (string, error) { return "", errDown }

func TestWrongArgumentsAreErrorsOfTheTopology(t *testing.T) {
	later := processor.Skip().RetryLater(ms)
	with := func(p processor.Policy) func(stream) stream {
		return func(s stream) stream { return s.TryMapValues(fails).OnError(p) }
	}
	for want, build := range map[string]func(stream) stream{
		"source: RetryLater supports only":     func(s stream) stream { return s.OnError(later) },
		"map-values: RetryLater supports only": func(s stream) stream { return s.MapValues(strings.ToUpper).OnError(later) },
		"sink: RetryLater supports only":       func(s stream) stream { s.To(dead, kstream.OnError(later)); return s },
		"another store with StoredIn":          func(s stream) stream { return with(later)(with(later)(s)) },
		"already has a policy with RetryLater": func(s stream) stream { return with(later)(s).OnError(processor.Skip()) },
		"at least one wait":                    with(processor.Skip().RetryLater()),
		"are options of it":                    with(processor.Skip().Unordered()),
		"the wait 0s":                          with(later.RetryLater(ms, 0)),
		"MaxWaiting is 0":                      with(later.MaxWaiting(0)),
		"a name is needed":                     with(later.StoredIn("")),
		"the time 0s":                          func(s stream) stream { return s.DropDuplicates("d", 0, value) },
		"the function is nil":                  func(s stream) stream { return s.DropDuplicates[string]("d", ms, nil) },
		"0 records per period":                 func(s stream) stream { return s.Throttle("t", 0, ms) },
		"the time 1.5ms":                       func(s stream) stream { return s.Throttle("t", 1, 3*ms/2) },
		"the share is 10":                      func(s stream) stream { return s.Sample(10) },
		"the share is NaN":                     func(s stream) stream { return s.SampleBy(math.NaN(), value) },
	} {
		err := topology(build).Check()
		says(t, err, want)
		says(t, err, "steps_test.go:")
	}
}

func TestWrongConfigurationsAreRefused(t *testing.T) {
	for want, cfg := range map[string]processor.Config{
		"OnProcessError: RetryLater needs a store": {OnProcessError: processor.Skip().RetryLater(ms)},
		"Interceptors[0] has neither":              {Interceptors: []processor.Interceptor{{}}},
	} {
		top := topology(func(s stream) stream { return s })
		_, err := processor.Start(t.Context(), top, cfg)
		says(t, err, want)
		func() {
			defer func() { says(t, recover(), want) }()
			testdriver.New(&testdriver.Panics{}, top, cfg)
		}()
	}
}

func TestRecordsThatGoOnAllocateNothing(t *testing.T) {
	nothing := func(*processor.Intercepted) error { return nil }
	r := newRig(t, topology(func(s stream) stream {
		s = s.TryFilter(func(k, _ string) (bool, error) {
			if k == "x" {
				return false, errDown
			}
			return true, nil
		}).OnError(processor.Skip().RetryLater(ms)).Sample(1)
		s.DropDuplicates("d", ms, value)
		s.Throttle("t", 1, ms)
		return s
	}))
	r.cfg.Interceptors = []processor.Interceptor{{Read: nothing, Write: nothing}}
	r.start()
	r.process("x")
	batch := raws(strings.Repeat("a ", 1000))
	if n := testing.AllocsPerRun(3, func() { r.written = r.written[:0]; r.must(r.Process("in", batch)) }); n > 10 {
		t.Errorf("%v allocations for %d records", n, len(batch))
	}
}
