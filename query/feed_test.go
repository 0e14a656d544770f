// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// watching runs a watch until the test ends, and returns when it has caught up. The watch waits while nobody receives.
func watching[K, V any](t *testing.T, watch func(context.Context, query.Option) iter.Seq2[query.Change[K, V], error]) <-chan query.Change[K, V] {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	changes, caughtUp := make(chan query.Change[K, V]), make(chan struct{})
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() {
		defer close(changes)
		for c, err := range watch(ctx, query.CaughtUp(func() { close(caughtUp) })) {
			if err != nil && ctx.Err() == nil {
				t.Error(err)
			}
			if err != nil || c.Present {
				continue
			}
			select {
			case changes <- c:
			case <-ctx.Done():
			}
		}
	})
	select {
	case <-caughtUp:
	case <-changes:
		t.Fatal("the watch has ended")
	}
	return changes
}

func watchingRows[V any](t *testing.T, rows query.Rows[string, V], first, last opt.V[string], options ...query.Option) <-chan query.Change[string, V] {
	t.Helper()
	return watching(t, func(ctx context.Context, o query.Option) iter.Seq2[query.Change[string, V], error] {
		return rows.Watch(ctx, first, last, append(options, o)...)
	})
}

var anyKey = opt.None[string]()

// fetchedRecords counts the records that an instance's clients have fetched of changelogs.
type fetchedRecords struct{ atomic.Int64 }

func (n *fetchedRecords) OnFetchRecordBuffered(r *kgo.Record) {
	if strings.HasSuffix(r.Topic, "-changelog") && !r.Attrs.IsControl() {
		n.Add(1)
	}
}

var notes = topic.Of[string, string]("notes")

// startNotes starts an application with a table, whose changelog has transactions. Each call of handle makes a new one.
func startNotes(t *testing.T, cfg millrace.Config) (i *running, handle func() query.Rows[string, string]) {
	t.Helper()
	top := processor.NewTopology("notes")
	table := kstream.From(top, notes).GroupByKey().Reduce("last", func(_, v string) string { return v })
	cfg.Engine.Guarantee = processor.ExactlyOnce
	i = start(t, top, cfg)
	return i, func() query.Rows[string, string] { return query.Table(i.App, table) }
}

func TestWatchesShareOneReaderOfTheChangelog(t *testing.T) {
	const watches = 50
	var fetched fetchedRecords
	i, handle := startNotes(t, millrace.Config{Engine: processor.Config{Client: []kgo.Opt{kgo.WithHooks(&fetched)}}})
	var all []<-chan query.Change[string, string]
	for n := range watches {
		key := opt.Some(fmt.Sprint(n))
		all = append(all, watchingRows(t, handle(), key, key))
	}
	for n := range watches {
		i.put(t, notes, fmt.Sprint(n), fmt.Sprint("note ", n), 7)
	}
	for n, changes := range all {
		if c := <-changes; c.Key != fmt.Sprint(n) || c.Value != fmt.Sprint("note ", n) || c.Timestamp != 7 {
			t.Errorf("the watch of key %d got %+v", n, c)
		}
	}
	if use := i.App.Progress().Queries; fetched.Load() != watches || use.Watches != watches {
		t.Errorf("%d records were fetched for %d changes: %+v", fetched.Load(), watches, use)
	}
}

func TestTheReaderEndsWithTheLastWatch(t *testing.T) {
	var clients openClients
	i, handle := startNotes(t, millrace.Config{Engine: processor.Config{Client: []kgo.Opt{kgo.WithHooks(&clients)}}})
	var after []query.Option // a watch can see a commit before the rows show it, and the next watch would get it as a change
	for _, round := range []string{"first", "next"} {
		t.Run(round, func(t *testing.T) {
			changes := watchingRows(t, handle(), anyKey, anyKey, after...)
			t.Run("beside", func(t *testing.T) { watchingRows(t, handle(), anyKey, anyKey) })
			partition, offset := i.put(t, notes, "a", round, 1)
			after = append(after, query.After(notes.Name(), partition, offset))
			if c := <-changes; c.Value != round || clients.Load() == 0 {
				t.Errorf("got %+v with %d readers", c, clients.Load())
			}
		})
		if use := i.App.Progress().Queries; clients.Load() != 0 || use.Watches != 0 {
			t.Errorf("%d readers are open: %+v", clients.Load(), use)
		}
	}
}

// openClients counts the readers of watches, which alone keep control records. The engine opens its producers at any time.
type openClients struct{ atomic.Int64 }

func (n *openClients) OnNewClient(c *kgo.Client)    { n.count(c, 1) }
func (n *openClients) OnClientClosed(c *kgo.Client) { n.count(c, -1) }

func (n *openClients) count(c *kgo.Client, delta int64) {
	if c.OptValue(kgo.KeepControlRecords) == true {
		n.Add(delta)
	}
}

func TestAWatchGetsWhatHasChangedWhileItGaveTheRows(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	i, handle := startNotes(t, millrace.Config{})
	other := watchingRows(t, handle(), anyKey, anyKey)
	partition, offset := i.put(t, notes, "a", "note", 1)
	<-other
	var got []string
	for c, err := range handle().Watch(ctx, anyKey, anyKey, query.After(notes.Name(), partition, offset)) {
		if got = append(got, fmt.Sprint(c.Key, " ", c.Present)); err != nil || len(got) == 3 {
			break
		}
		i.put(t, notes, "abc"[len(got):][:1], "note", 1)
		<-other
	}
	if want := []string{"a true", "b false", "c false"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestASlowWatchHoldsUpNobodyAndMissesNothing(t *testing.T) {
	const rows, rounds = 20, 12 // of 100 KiB: twice what is kept for a watch
	i, handle := startNotes(t, millrace.Config{})
	slow, quick := watchingRows(t, handle(), anyKey, anyKey), watchingRows(t, handle(), anyKey, anyKey)
	filling := strings.Repeat("x", 100<<10)
	for round := range rounds {
		for n := range rows {
			i.put(t, notes, fmt.Sprint(round, "/", n), filling, 1)
		}
		for range rows {
			if c := <-quick; c.Value != filling {
				t.Fatalf("the quick watch got %d bytes for key %q", len(c.Value), c.Key)
			}
		}
	}
	seen, behind := map[string]bool{}, int64(0)
	for range rows * rounds {
		c := <-slow
		if c.Value != filling || seen[c.Key] {
			t.Fatalf("after %d rows the slow watch got %d bytes for key %q", len(seen), len(c.Value), c.Key)
		}
		seen[c.Key], behind = true, max(behind, i.App.Progress().Queries.WatchesBehind)
	}
	i.put(t, notes, "last", "short", 1)
	if c := <-slow; c.Key != "last" {
		t.Errorf("got key %q", c.Key)
	}
	if now := i.App.Progress().Queries.WatchesBehind; behind != 1 || now != 0 {
		t.Errorf("%d watches have read by themselves, and %d still do", behind, now)
	}
}

func TestASlowWatchGetsTheLastOfSeveralChanges(t *testing.T) {
	i, handle := startNotes(t, millrace.Config{})
	slow, quick := watchingRows(t, handle(), anyKey, anyKey), watchingRows(t, handle(), anyKey, anyKey)
	for n := range 6 {
		i.put(t, notes, "a", fmt.Sprint(n), 1)
		<-quick
	}
	var got []string
	for c := range slow {
		if got = append(got, c.Value); c.Value == "5" {
			break
		}
	}
	if len(got) == 0 || len(got) > 2 { // the first may have been in its hand
		t.Errorf("got %q", got)
	}
}

func TestAWatchOfOneInstanceAndOneOfAllShareAReader(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	awaitShares(ctx, t, all)
	at := all[0]
	here := watchingRows(t, at.users, anyKey, anyKey, query.Here())
	whole := watchingRows(t, at.users, anyKey, anyKey)
	for n := range 30 {
		user := fmt.Sprint("user", n)
		at.put(t, clicks, user, "p", 1)
		if c := <-whole; c.Key != user {
			t.Fatalf("got %+v, want %s", c, user)
		}
		if _, _, err := at.users.Get(ctx, user, query.Here()); err != nil {
			continue
		}
		if c := <-here; c.Key != user {
			t.Fatalf("here came %+v, want %s", c, user)
		}
	}
}

func TestWatchesOfWindowsAndSessionsGetTheirKeysAndTimes(t *testing.T) {
	top := processor.NewTopology("timed")
	grouped := kstream.From(top, clicks).GroupByKey()
	windows := grouped.Windowed(window.Tumbling(time.Second)).Count("windows", ktable.Retention(time.Hour))
	sessions := grouped.Sessions(window.Session(time.Second)).Count("sessions", ktable.Retention(time.Hour))
	i := start(t, top, millrace.Config{Partitions: 1})
	key, from := opt.Some("b\x00"), time.UnixMilli(5000)
	ofWindows := watching(t, func(ctx context.Context, o query.Option) iter.Seq2[query.Change[window.Key[string], int64], error] {
		return query.Windows(i.App, windows).Watch(ctx, key, key, from, time.Time{}, o)
	})
	ofSessions := watching(t, func(ctx context.Context, o query.Option) iter.Seq2[query.Change[window.SessionKey[string], int64], error] {
		return query.Sessions(i.App, sessions).Watch(ctx, key, key, from, time.Time{}, o)
	})
	for _, at := range []int64{1000, 5000, 9000} {
		for _, user := range []string{"b", "b\x00\x00", "c", key.Value} {
			i.put(t, clicks, user, "p", at)
		}
		if at < from.UnixMilli() {
			continue
		}
		if c := <-ofWindows; c.Key.Key != key.Value || c.Key.Start != at || c.Value != 1 {
			t.Errorf("of windows: %+v", c)
		}
		if c := <-ofSessions; c.Key.Key != key.Value || c.Key.Start != at || c.Value != 1 {
			t.Errorf("of sessions: %+v", c)
		}
	}
}
