// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

func TestOptionsThatMakeNoSenseAreErrors(t *testing.T) {
	type stream = *kstream.KStream[string, string]
	versions, expiry := ktable.Versioned(time.Hour), ktable.Expire(time.Hour)
	for want, define := range map[string]func(s stream){
		"a history of 0s":                     func(s stream) { s.ToTable("t", ktable.Versioned(0)) },
		"can't expire after -1s":              func(s stream) { s.ToTable("t", ktable.Expire(-time.Second)) },
		"Expire is not for a versioned table": func(s stream) { s.ToTable("t", versions, expiry) },
		"Expire is not for windows":           func(s stream) { s.GroupByKey().Windowed(window.Tumbling(time.Hour)).Reduce("t", concat, expiry) },
		"Expire is not for groups":            func(s stream) { s.ToTable("t").GroupBy("g", first).Aggregate("g", members, expiry) },
		"of groups: windows end without": func(s stream) {
			s.GroupByKey().Windowed(window.Tumbling(time.Hour)).Reduce("t", concat).
				GroupBy("g", func(w window.Key[string], _ string) string { return w.Key }).Aggregate("g", members)
		},
		"Versioned is not for a table that is": func(s stream) { s.ToTable("t").Filter(even, versions) },
		"is not for a join without":            func(s stream) { s.ToTable("t").Join(s.ToTable("u"), both, expiry) },
		"Grace needs a versioned table":        func(s stream) { s.JoinTable(s.ToTable("t"), both, kstream.Grace(time.Second)) },
		"Grace needs a name":                   func(s stream) { s.JoinTable(s.ToTable("t", versions), both, kstream.Grace(time.Second)) },
		"longer than the table's history":      func(s stream) { s.JoinTable(s.ToTable("t", versions), both, kstream.Grace(2*time.Hour)) },
		"Grace is for joins":                   func(s stream) { s.GroupByKey(kstream.Grace(time.Second)) },
		"join needs the option ktable.Store":   func(s stream) { s.JoinTable(s.ToTable("t").JoinForeign("j", s.ToTable("u"), first, both), both) },
	} {
		top := processor.NewTopology("app")
		define(kstream.From(top, named("in")))
		if err := plan.GraphOf(top).Check(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "wrong_test.go") {
			t.Errorf("got %v, want %q with the place of the call", err, want)
		}
	}
}
