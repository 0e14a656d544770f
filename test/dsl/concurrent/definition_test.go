// SPDX-License-Identifier: Apache-2.0

package concurrent

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
)

func TestWrongArgumentsAreErrorsOfTheTopology(t *testing.T) {
	for want, define := range map[string]func(stream) stream{
		"MapValuesAsync: 0 calls":      func(s stream) stream { return s.MapValuesAsync(0, same) },
		"MapValuesParallel: -1 calls":  func(s stream) stream { return s.MapValuesParallel(-1, same) },
		"ProcessParallel: 10001 calls": func(s stream) stream { return withRows(s, 10_001, same) },
		"the function is nil":          func(s stream) stream { return s.MapValuesAsync(1, function(nil)) },
		"an option is nil":             func(s stream) stream { return s.MapValuesAsync(1, same, nil) },
		"must be positive":             func(s stream) stream { return s.MapValuesAsync(1, same, kstream.Timeout(0)) },
		"exclude each other":           func(s stream) stream { return s.MapValuesAsync(1, same, kstream.InOrder(), kstream.Unordered()) },
		`"rows"`:                       func(s stream) stream { return withRows(withRows(s, 1, same), 1, same) },
	} {
		_, err := plan.GraphOf(topology(func(_ *processor.Topology, s stream) stream { return define(s) })).Build()
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "_test.go") {
			t.Errorf("Build = %v, want an error with its line and %q", err, want)
		}
	}
}

func TestAStoreMayBeUsedBeforeAndBehindACall(t *testing.T) {
	d := testdriver.New(t, topology(func(top *processor.Topology, s stream) stream {
		cache := processor.AddRows(top, state.KeyValue[string, int64]("cache"))
		return s.ProcessValues("miss", func(pc *processor.Context[string, int64], r record) error {
			if _, ok, err := cache.In(pc).Get(r.Key); ok || err != nil {
				return err
			}
			return pc.Forward(r)
		}, cache).MapValuesAsync(2, same).ProcessValues("keep", func(pc *processor.Context[string, int64], r record) error {
			if err := cache.In(pc).Put(r.Key, r.Value); err != nil {
				return err
			}
			return pc.Forward(r)
		}, cache)
	}))
	for _, r := range numbered(4, 2, 1) {
		d.Pipe(in, r)
	}
	equal(t, "results", d.ReadAll(out), numbered(2, 2, 1))
}
