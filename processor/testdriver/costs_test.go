// SPDX-License-Identifier: Apache-2.0

package testdriver_test

import (
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// helperCounter counts the calls of Helper.
type helperCounter struct {
	testing.TB
	calls int
}

func (c *helperCounter) Helper() { c.calls++ }

func TestPipeAndReadDoNotWalkTheStack(t *testing.T) {
	top, out, tb := processor.NewTopology("costs"), topic.Of[string, string]("out"), &helperCounter{TB: t}
	kstream.From(top, texts).To(out)
	d := testdriver.New(tb, top)
	before := tb.calls
	d.Pipe(texts, text{Key: "k", Value: "v"})
	if r, _ := d.Read(out); r.Value != "v" || tb.calls > before {
		t.Errorf("read %v after %d calls of Helper, want v after none", r, tb.calls-before)
	}
}
