// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// sessionsOf concatenates words in sessions with a gap of 5 ms, and returns the emitted changes. The aggregator panics
// for the word "!", and the error policy skips its record.
func sessionsOf(t *testing.T, emit window.EmitMode, records ...processor.Record[string, string]) (got []string) {
	t.Helper()
	top, words := processor.NewTopology("app"), topic.Of[string, string]("words")
	sessions := kstream.From(top, words).GroupByKey().Sessions(window.Session(ms(5)).Grace(0)).Emit(emit).
		Reduce("sessions", func(a, b string) string {
			if b == "!" {
				panic("a bad word")
			}
			return a + b
		})
	kstream.FromTable(sessions).Foreach(func(r processor.Record[window.SessionKey[string], opt.V[string]]) {
		got = append(got, fmt.Sprintf("%d-%d=%s", r.Key.Start, r.Key.End, r.Value.Value))
	})
	d := testdriver.New(t, top, processor.Config{OnProcessError: processor.Skip()})
	for _, r := range records {
		d.Pipe(words, r)
	}
	d.Commit()
	return got
}

func word(text string, at int64) processor.Record[string, string] {
	return processor.Record[string, string]{Key: "k", Value: text, Timestamp: at}
}

func TestASkippedRecordLeavesItsSessionAsItWas(t *testing.T) {
	for _, emit := range []window.EmitMode{window.OnUpdate, window.OnCommit, window.OnClose} {
		want := sessionsOf(t, emit, word("a", 1), word("b", 3), word("c", 5), word("z", 100))
		for _, at := range []int64{2, 3, 4} {
			if got := sessionsOf(t, emit, word("a", 1), word("b", 3), word("!", at), word("c", 5), word("z", 100)); !slices.Equal(got, want) {
				t.Errorf("emit mode %v, a skipped record at %d: got %q, want %q", emit, at, got, want)
			}
		}
	}
}

func TestARecordWithinItsSessionChangesOnlyTheResult(t *testing.T) {
	for emit, want := range map[window.EmitMode][]string{
		window.OnUpdate: {"1-1=a", "1-1=", "1-3=ab", "1-3=", "1-3=abc", "1-3=", "1-3=abcd", "100-100=z"}, // as in Kafka Streams
		window.OnClose:  {"1-3=abcd"},
	} {
		if got := sessionsOf(t, emit, word("a", 1), word("b", 3), word("c", 3), word("d", 2), word("z", 100)); !slices.Equal(got, want) {
			t.Errorf("emit mode %v: got %q, want %q", emit, got, want)
		}
	}
}
