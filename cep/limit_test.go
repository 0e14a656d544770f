// SPDX-License-Identifier: Apache-2.0

package cep_test

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

// doubling returns a driver whose key has thousands of partial matches. Each further a doubles them.
func doubling(t *testing.T, cfg processor.Config) *testdriver.Driver {
	t.Helper()
	topology := processor.NewTopology("many")
	p := cep.Begin("a", is("a")).OneOrMore().Combinations().FollowedBy("b", is("b")).Within(time.Hour)
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "all", p, text, cep.Lateness(0)).To(alerts)
	d := testdriver.New(t, topology, cfg)
	for i := range 12 {
		pipe(d, input{i, "k", "a", ""})
	}
	return d
}

func TestTooManyPartialMatchesEndTheApplication(t *testing.T) {
	d := doubling(t, processor.Config{})
	var err error
	for i := int64(0); i < 3 && err == nil; i++ {
		err = d.TryPipe(logins, processor.Record[string, login]{Key: "k", Value: login{Kind: "a"}, Timestamp: 20_000 + i})
	}
	if !errors.Is(err, cep.ErrTooManyMatches) {
		t.Errorf("got %v, want ErrTooManyMatches", err)
	}
}

func TestAnEventThatIsSkippedLeavesThePartialMatches(t *testing.T) {
	d := doubling(t, processor.Config{OnProcessError: processor.Skip()})
	pipe(d, input{20, "k", "a", ""}, input{21, "k", "a", ""}, input{22, "k", "a", ""})
	skipped := int64(0)
	for _, n := range d.Dropped() {
		skipped += n
	}
	pipe(d, input{30, "k", "b", ""})
	if got := len(read(d, alerts)); skipped == 0 || skipped > 3 || got != 1<<(15-skipped)-1 {
		t.Errorf("%d matches after %d of 15 events were skipped, want each choice of the others", got, skipped)
	}
}
