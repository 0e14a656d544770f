// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

type (
	text   = opt.V[string]
	table  = *ktable.KTable[string, string]
	rows   = map[string]string
	change = processor.Record[string, text]
)

func named(name string) topic.Topic[string, string] { return topic.Of[string, string](name) }

// withNulls is a topic whose values may be tombstones.
func withNulls(name string) topic.Topic[string, text] { return topic.Of[string, text](name) }

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func letter(rnd *rand.Rand) string { return string(rune('a' + rnd.IntN(5))) }

// An input is a record for a topic.
type input struct {
	topic string
	change
}

// randomInput returns changes of a few keys: out of order, late, repeated, and deletions. A value is a key and a digit.
func randomInput(rnd *rand.Rand, n int, topics ...string) (all []input) {
	for now := int64(0); len(all) < n; now += rnd.Int64N(4) {
		in := input{topics[rnd.IntN(len(topics))], change{Key: letter(rnd), Timestamp: now}}
		if rnd.IntN(5) > 0 {
			in.Value = opt.Some(letter(rnd) + strconv.Itoa(rnd.IntN(10)))
		}
		switch rnd.IntN(12) {
		case 0:
			all = append(all, in)
		case 1, 2, 3:
			in.Timestamp = max(0, now-rnd.Int64N(40))
		case 4:
			now += rnd.Int64N(25)
		}
		all = append(all, in)
	}
	return all
}

func send(run *crashsim.Run, all []input) {
	for _, in := range all {
		run.Send(withNulls(in.topic), in.change)
	}
	run.Settle()
}

// of returns the changes of one topic.
func of(all []input, topic string) (changes []change) {
	for _, in := range all {
		if in.topic == topic {
			changes = append(changes, in.change)
		}
	}
	return changes
}

// compacted returns the rows that changes leave.
func compacted(changes []change) rows {
	last := rows{}
	for _, c := range changes {
		if last[c.Key] = c.Value.Value; !c.Value.OK {
			delete(last, c.Key)
		}
	}
	return last
}

func same(t *testing.T, what string, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-model +got):\n%s", what, diff)
	}
}
