// SPDX-License-Identifier: Apache-2.0

package cep_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state/pebble"
)

func pairs(lateness time.Duration) *processor.Topology {
	topology := processor.NewTopology("pairs")
	ab := cep.Begin("a", is("a")).FollowedBy("b", is("b")).Within(time.Minute)
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "ab", ab, text, cep.Lateness(lateness)).To(alerts)
	return topology
}

func TestEventsOutOfOrderMatchAsIfTheyWereSorted(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var events []input
	for second := range 20_000 {
		events = append(events, input{second + 1, fmt.Sprint(second/10 + rnd.IntN(5)), []string{"a", "b"}[rnd.IntN(2)], fmt.Sprint(second)})
	}
	sorted, mixed := testdriver.New(t, pairs(0)), testdriver.New(t, pairs(100*time.Second))
	pipe(sorted, events...)
	for some := range slices.Chunk(events, 100) {
		rnd.Shuffle(len(some), func(i, j int) { some[i], some[j] = some[j], some[i] })
		if pipe(mixed, some...); rnd.IntN(40) == 0 {
			mixed.Commit()
		}
	}
	pipe(mixed, input{30_000, "end", "", ""})
	if got, want := read(mixed, alerts), read(sorted, alerts); len(want) < 1000 || !slices.Equal(got, want) {
		t.Errorf("%d matches, want %d", len(got), len(want))
	}
}

func TestEventsWaitTwoSecondsByDefault(t *testing.T) {
	ab := cep.Begin("a", is("a")).Next("b", is("b")).Within(time.Minute)
	for name, tt := range map[string]struct {
		options []cep.OptionFor[login]
		behind  int64 // a is so many ms before b, and comes after it
		want    int
	}{
		"slightly out of order": {nil, 2, 1},
		"by the lateness":       {nil, 2000, 1},
		"by more":               {nil, 2001, 1}, // b still waits
		"by more than is given": {[]cep.OptionFor[login]{cep.Lateness(2 * time.Second)}, 2001, 0},
		"an explicit zero":      {[]cep.OptionFor[login]{cep.Lateness(0)}, 2, 0},
	} {
		topology := processor.NewTopology("default")
		cep.Detect(kstream.From(topology, logins).GroupByKey(), "ab", ab, text, tt.options...).To(alerts)
		d := testdriver.New(t, topology)
		d.Pipe(logins, processor.Record[string, login]{Key: "k", Value: login{Kind: "b"}, Timestamp: 60_001})
		d.Pipe(logins, processor.Record[string, login]{Key: "k", Value: login{Kind: "a"}, Timestamp: 60_001 - tt.behind})
		d.Finish()
		if got := read(d, alerts); len(got) != tt.want {
			t.Errorf("%s: got %q, want %d matches", name, got, tt.want)
		}
	}
}

func TestAnEventBeforeThoseTakenWithLessLatenessIsCounted(t *testing.T) {
	stores := pebble.At(t.TempDir())
	defer stores.Close()
	t.Run("without lateness", func(t *testing.T) {
		d := testdriver.New(t, pairs(0), processor.Config{Stores: stores})
		pipe(d, input{10, "k", "a", "1"})
		d.Commit()
	})
	t.Run("with lateness", func(t *testing.T) {
		d := testdriver.New(t, pairs(2*time.Second), processor.Config{Stores: stores})
		pipe(d, input{10, "k", "a", "1"}) // a driver begins with the offset 0, which the state has
		pipe(d, input{9, "k", "a", "2"}, input{11, "k", "b", "3"})
		d.Finish()
		if got, want := read(d, alerts), []string{"11 k a:a-1 b:b-3"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := slices.Collect(maps.Values(d.Dropped())); !slices.Equal(got, []int64{1}) {
			t.Errorf("dropped %v, want one late event", d.Dropped())
		}
	})
}

// Each driver begins with the offset 0, as a task does whose commit has written its state and not its offsets.
func TestEventsThatWaitAndAreProcessedAgainCountOnce(t *testing.T) {
	waiting := []input{{1, "k", "a", "1"}, {2, "k", "a", "2"}, {3, "k", "b", "3"}}
	stores := pebble.At(t.TempDir())
	defer stores.Close()
	for _, life := range []struct {
		name   string
		events []input
		want   []string
	}{
		{"they wait", waiting, nil},
		{"they come again", append(waiting, input{20, "other", "", ""}), []string{"3 k a:a-1 b:b-3", "3 k a:a-2 b:b-3"}},
		{"they are gone", []input{{40, "other", "", ""}}, nil},
	} {
		t.Run(life.name, func(t *testing.T) {
			d := testdriver.New(t, pairs(10*time.Second), processor.Config{Stores: stores})
			pipe(d, life.events...)
			if diff := cmp.Diff(life.want, read(d, alerts)); diff != "" {
				t.Error(diff)
			}
			d.Commit()
		})
	}
}

// An origin tells only 4096 events of a record apart.
func TestEventsWithoutAnOriginAllWaitAcrossARestart(t *testing.T) {
	stores := pebble.At(t.TempDir())
	defer stores.Close()
	var got []string
	for _, events := range [][]input{{{1, "k", "a", "1"}}, {{1, "k", "a", "2"}, {2, "k", "b", "3"}, {20, "other", "", ""}}} {
		t.Run("life", func(t *testing.T) {
			topology := processor.NewTopology("pairs")
			many := kstream.From(topology, logins).FlatMapValues(func(l login) []login { return append(make([]login, 5000), l) })
			ab := cep.Begin("a", is("a")).FollowedBy("b", is("b")).Within(time.Minute)
			cep.Detect(many.GroupByKey(), "ab", ab, text, cep.Lateness(10*time.Second)).To(alerts)
			d := testdriver.New(t, topology, processor.Config{Stores: stores})
			pipe(d, events...)
			got = append(got, read(d, alerts)...)
			d.Commit()
		})
	}
	if diff := cmp.Diff([]string{"2 k a:a-1 b:b-3", "2 k a:a-2 b:b-3"}, got); diff != "" {
		t.Error(diff)
	}
}
