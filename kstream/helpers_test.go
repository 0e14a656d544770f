// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// text is a string that may be null.
type text = opt.V[string]

var out = topic.Of[text, text]("out")

func stream(t *processor.Topology, name string) *kstream.KStream[text, text] {
	return kstream.From(t, topic.Of[text, text](name))
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func within(before, after, grace int64) window.JoinSpec {
	return window.Within(ms(before)).After(ms(after)).Grace(ms(grace))
}

func both(x, y text) text { return opt.Some(x.Or("null") + "+" + y.Or("null")) }

func bothLeft(x text, y opt.V[text]) text { return both(x, y.Value) }

func bothOuter(x, y opt.V[text]) text { return both(x.Value, y.Value) }
