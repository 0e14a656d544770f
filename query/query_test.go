// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

var clicks = topic.Of[string, string]("clicks") // user, page

// A counter is an instance that counts clicks by user and by page.
type counter struct {
	*running
	users, pages query.Rows[string, int64]
}

func startCounter(t testing.TB, cfg millrace.Config) counter {
	t.Helper()
	top := processor.NewTopology("counter")
	in := kstream.From(top, clicks, kstream.PartitionedBy(topic.Custom)) // some tests choose partitions
	users := in.GroupByKey().Count("users")
	pages := in.GroupBy("by-page", func(_, page string) string { return page }).Count("pages")
	i := start(t, top, cfg)
	return counter{i, query.Table(i.App, users), query.Table(i.App, pages)}
}

// startThree starts three instances of an application with the default interval between commits.
func startThree(t testing.TB) []counter {
	t.Helper()
	cfg := millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 6, Engine: processor.Config{CommitInterval: 30 * time.Second}}
	all := []counter{startCounter(t, cfg)}
	cfg = millrace.Config{Brokers: []string{all[0].BrokerAddr()}, HTTP: "127.0.0.1:0", Engine: cfg.Engine}
	return append(all, startCounter(t, cfg), startCounter(t, cfg))
}

// awaitShares waits until each of three instances runs its third of the tasks. No task moves after that.
func awaitShares(ctx context.Context, t testing.TB, all []counter) {
	t.Helper()
	const share = 2 * 6 / 3 // two sub-topologies of six partitions
	awaitTasks(ctx, t, share, all[0].App, all[1].App, all[2].App)
}

// awaitTasks waits until each instance runs so many tasks.
func awaitTasks(ctx context.Context, t testing.TB, share int, all ...*processor.App) {
	t.Helper()
	waits := func(app *processor.App) bool {
		p := app.Progress()
		return p.State != processor.Running || len(p.Tasks) != share
	}
	for again := time.Tick(5 * time.Millisecond); slices.ContainsFunc(all, waits); <-again {
		if ctx.Err() != nil {
			t.Fatal("the tasks are not spread evenly")
		}
	}
}

// What a record has done is seen by a query that asks for it, at any instance, directly and behind a GroupBy, with
// the next commit 30 s away.
func TestAQueryWaitsForWhatItsCallerHasWritten(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	for n := range 60 {
		user, page := fmt.Sprint("user", n%7), fmt.Sprint("page", n%3)
		partition, offset := all[0].put(t, clicks, user, page, int64(n))
		at := all[n%len(all)]
		if got, ok, err := at.users.Get(ctx, user, query.After("clicks", partition, offset)); got != int64(n/7+1) || !ok || err != nil {
			t.Fatalf("after %d clicks %s has %d, %v, %v; want %d", n+1, user, got, ok, err, n/7+1)
		}
		if got, ok, err := at.pages.Get(ctx, page, query.After("clicks", partition, offset)); got != int64(n/3+1) || !ok || err != nil {
			t.Fatalf("after %d clicks %s has %d, %v, %v; want %d", n+1, page, got, ok, err, n/3+1)
		}
	}
}

// Each instance gives all rows, in order, and says of a key that is not there that it is not; also after another one
// has left.
func TestAnyInstanceAnswersForAll(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	var written []query.Option
	var want []string
	for n := range 100 {
		user := fmt.Sprintf("user%02d", n)
		partition, offset := all[0].put(t, clicks, user, "p", 1)
		written = append(written, query.After("clicks", partition, offset))
		want = append(want, user)
	}
	for range 2 {
		for i, at := range all {
			if got := keysOf(ctx, t, at.users, written...); !slices.Equal(got, want) {
				t.Errorf("instance %d gives %d rows: %v", i, len(got), got)
			}
			slices.Reverse(want)
			if got := keysOf(ctx, t, at.users, query.Backward()); !slices.Equal(got, want) {
				t.Errorf("instance %d gives backward %v", i, got)
			}
			slices.Reverse(want)
			if rows, err := at.users.GetAll(ctx, append([]string{"nobody"}, want...)); len(rows) != len(want) || err != nil || rows[0].Key != want[0] {
				t.Errorf("instance %d gives %d rows of %d keys, %v", i, len(rows), len(want)+1, err)
			}
			if n, err := at.users.About(ctx); n != int64(len(want)) || err != nil {
				t.Errorf("instance %d says that there are about %d rows, %v", i, n, err)
			}
			if _, ok, err := at.users.Get(ctx, "nobody"); ok || err != nil {
				t.Errorf("instance %d has nobody: %v, %v", i, ok, err)
			}
		}
		all[1].stop()
		all = slices.Delete(all, 1, 2)
	}
}

func keysOf(ctx context.Context, t *testing.T, rows query.Rows[string, int64], options ...query.Option) []string {
	t.Helper()
	var keys []string
	for row, err := range rows.All(ctx, options...) {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, row.Key)
	}
	return keys
}

func TestWhatCannotBeAskedSaysWhy(t *testing.T) {
	top := processor.NewTopology("odd")
	users := kstream.From(top, clicks).GroupByKey().Count("users")
	i := start(t, top, millrace.Config{})
	shown := users.MapValues(func(n int64) string { return fmt.Sprint(n) })
	if _, _, err := query.Table(i.App, shown).Get(t.Context(), "a"); err == nil || err.Error() != "the table has no store of its own: give it one with ktable.Store" {
		t.Errorf("a table without a store gives %v", err)
	}
	other := processor.NewTopology("other")
	if _, _, err := query.Table(i.App, ktable.From(other, "t", clicks)).Get(t.Context(), "a"); err == nil {
		t.Error("a table of another topology is asked")
	}
	if _, _, err := query.Table(i.App, users).Get(t.Context(), "a", query.After("visits", 0, 0)); err == nil {
		t.Error("a topic that is not read is waited for")
	}
	if err := top.Check(); err == nil || !strings.Contains(err.Error(), "query_test.go") || !strings.Contains(err.Error(), "after the application had started") {
		t.Errorf("a step that comes too late is told of by %v", err)
	}
}

// Only one instance has a key's task, and the others say so when they are to answer alone.
func TestHereAsksOnlyThisInstance(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	awaitShares(ctx, t, all)
	partition, offset := all[0].put(t, clicks, "a", "p", 1)
	if _, _, err := all[0].users.Get(ctx, "a", query.After("clicks", partition, offset)); err != nil {
		t.Fatal(err)
	}
	answers := 0
	for i, at := range all {
		_, ok, err := at.users.Get(ctx, "a", query.Here())
		_, unavailable := errors.AsType[*query.UnavailableError](err)
		if ok == unavailable {
			t.Errorf("instance %d answers %v, %v", i, ok, err)
		}
		if ok {
			answers++
		}
	}
	if answers != 1 {
		t.Errorf("%d instances have the key", answers)
	}
}

func TestAnInstanceThatIsStartingIsUnavailable(t *testing.T) {
	top := processor.NewTopology("counter")
	users := kstream.From(top, clicks).GroupByKey().Count("users")
	names := ktable.Global(top, "names", topic.Of[string, string]("names"))
	app, err := processor.Start(t.Context(), top, processor.Config{
		Brokers: []string{"broker.invalid:9092"}, Logger: slog.New(slog.DiscardHandler),
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no broker yet") },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = app.Close(t.Context()) }()
	_, _, err = query.Table(app, users).Get(t.Context(), "a", query.Here())
	if e, ok := errors.AsType[*query.UnavailableError](err); !ok || !e.Starting {
		t.Errorf("Get = %v, want an UnavailableError with Starting", err)
	}
	_, _, err = query.Global(app, names).Get(t.Context(), "a", query.Here(), query.After("names", 0, 0))
	if e, ok := errors.AsType[*query.UnavailableError](err); !ok || !e.Starting {
		t.Errorf("Get of a global table after a record = %v, want an UnavailableError with Starting", err)
	}
}

// A global table is whole at each instance, and shows a record soon after it was written.
func TestAGlobalTableIsAskedAnywhere(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	top := processor.NewTopology("global")
	kstream.From(top, topic.Of[string, string]("in")).To(topic.Of[string, string]("out"))
	colours := ktable.Global(top, "colours", clicks)
	i := start(t, top, millrace.Config{Partitions: 3})
	for n := range 9 {
		key := fmt.Sprint("k", n)
		partition, offset := i.put(t, clicks, key, "blue", 1)
		if got, ok, err := query.Global(i.App, colours).Get(ctx, key, query.After("clicks", partition, offset)); got != "blue" || !ok || err != nil {
			t.Errorf("%s is %q, %v, %v", key, got, ok, err)
		}
	}
	if _, _, err := query.Global(i.App, colours).Get(ctx, "k0", query.After("clicks", 3, 0)); !errors.Is(err, query.ErrInvalidQuery) {
		t.Errorf("Get after a record of a partition that does not exist = %v, want %v", err, query.ErrInvalidQuery)
	}
	whole := assign.TaskID{Sub: "clicks", Partition: -1} // as another instance could name it
	if _, unavailable := errors.AsType[*query.UnavailableError](instance.Of(i.App).Engine.AwaitCommitted(ctx, whole, nil)); !unavailable {
		t.Error("a commit of a global table is waited for, which has none")
	}
}
