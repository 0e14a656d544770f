// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var (
	floors     = topic.Of[int64, string]("floors")
	jsonFloors = topic.Of[int64, string]("json-floors").Keys(serde.JSON[int64]())
)

type building struct {
	*running
	calls, jsonCalls query.Rows[int64, int64]
	hours            query.WindowRows[int64, int64]
}

func startBuilding(t *testing.T, cfg millrace.Config) building {
	t.Helper()
	top := processor.NewTopology("building")
	byFloor := kstream.From(top, floors).GroupByKey()
	calls, hours := byFloor.Count("calls"), byFloor.Windowed(window.Tumbling(time.Hour)).Count("hours")
	jsonCalls := kstream.From(top, jsonFloors).GroupByKey().Count("json-calls")
	up := func(s string) bool { return s == "up" }
	cep.Detect(byFloor, "twice", cep.Begin("first", up).Next("second", up).Within(time.Hour), func(cep.Match[string]) string { return "" }, cep.Lateness(0))
	i := start(t, top, cfg)
	return building{i, query.Table(i.App, calls), query.Table(i.App, jsonCalls), query.Windows(i.App, hours)}
}

func listKeys[K any](rows iter.Seq2[query.Row[K, int64], error]) (keys []K, err error) {
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		keys = append(keys, row.Key)
	}
	return keys, nil
}

func (b building) ask(ctx context.Context, t *testing.T, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, b.ConsoleURL()+"api/stores/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestSignedKeysOverSeveralInstances(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	a := startBuilding(t, millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 4})
	b := startBuilding(t, millrace.Config{Brokers: []string{a.BrokerAddr()}, HTTP: "127.0.0.1:0"})
	awaitTasks(ctx, t, 4, a.App, b.App)
	all := []int64{-300, -7, -2, -1, 0, 3, 9, 300}
	for _, floor := range all {
		partition, offset := a.put(t, floors, floor, "up", 1)
		if _, _, err := a.calls.Get(ctx, floor, query.After("floors", partition, offset)); err != nil {
			t.Fatal(err)
		}
	}
	some, none := opt.Some[int64], opt.None[int64]()
	t.Run("ranges", func(t *testing.T) {
		for _, c := range []struct {
			from, to opt.V[int64]
			want     []int64
		}{{none, none, all}, {some(-5), some(5), all[2:6]}, {some(1), none, all[5:]}, {none, some(-2), all[:3]}, {some(5), some(-5), nil}} {
			forward, err1 := listKeys(b.calls.Range(ctx, c.from, c.to))
			backward, err2 := listKeys(a.calls.Range(ctx, c.from, c.to, query.Backward()))
			hours, err3 := listKeys(b.hours.Range(ctx, c.from, c.to, time.Time{}, time.Time{}))
			slices.Reverse(backward)
			if err := errors.Join(err1, err2, err3); err != nil || !slices.Equal(forward, c.want) || !slices.Equal(backward, c.want) ||
				!slices.EqualFunc(hours, c.want, func(w window.Key[int64], k int64) bool { return w.Key == k }) {
				t.Errorf("from %v to %v: %v, backward %v, windows %v, %v; want %v", c.from, c.to, forward, backward, hours, err, c.want)
			}
		}
	})
	t.Run("pages in HTTP", func(t *testing.T) {
		for path, want := range map[string]string{"limit=2": "[-300 -7]", "from=-2&limit=3": "[-2 -1 0]", "to=3&order=backward&limit=3": "[3 0 -1]"} {
			keys := regexp.MustCompile(`"key":-?\d+`).FindAllString(b.ask(ctx, t, "calls/rows?"+path), -1)
			if got := strings.ReplaceAll(fmt.Sprint(keys), `"key":`, ""); got != want {
				t.Errorf("%s: got %s, want %s", path, got, want)
			}
		}
	})
	t.Run("keys without order", func(t *testing.T) {
		if _, err := listKeys(b.jsonCalls.Range(ctx, some(9), none)); !errors.Is(err, state.ErrUnordered) || !errors.Is(err, query.ErrInvalidQuery) {
			t.Errorf("got %v, want ErrUnordered", err)
		}
		if got := b.ask(ctx, t, "json-calls/rows?from=9&by=encoding"); !strings.Contains(got, `"end":true`) {
			t.Errorf("by encoding: %s", got)
		}
	})
	t.Run("partial matches", func(t *testing.T) {
		const value = `"value":[{"pattern":"twice","events":[{"stage":"first","timestamp":1,"value":"up"}]}]`
		for _, floor := range all {
			if got := b.ask(ctx, t, fmt.Sprint("twice/row?key=", floor)); !strings.Contains(got, fmt.Sprintf(`"key":%d,%s`, floor, value)) {
				t.Errorf("key %d: %s", floor, got)
			}
		}
		if got := b.ask(ctx, t, "twice/rows"); strings.Count(got, value) != len(all) || !strings.Contains(got, `"rows":8`) {
			t.Errorf("all rows: %s", got)
		}
	})
	t.Run("watch", func(t *testing.T) {
		var got []int64
		write := query.CaughtUp(func() {
			for _, floor := range []int64{-7, 9, -2, 3} {
				a.put(t, floors, floor, "down", 2)
			}
		})
		for c, err := range b.calls.Watch(ctx, some(-2), some(3), write) {
			if err != nil {
				t.Fatal(err)
			}
			if got = append(got, c.Key); len(got) == 6 {
				break
			}
		}
		if slices.Sort(got[4:]); !slices.Equal(got, []int64{-2, -1, 0, 3, -2, 3}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestWindowedKeysWithZeroBytesAreInOrder(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	top, in := processor.NewTopology("zeros"), topic.Windowed[string, int64]("windows", time.Second)
	table := ktable.FromWith(top, "rows", in, ktable.NoExpiry(), ktable.PartitionedBy(topic.Custom))
	i := start(t, top, millrace.Config{Listen: "127.0.0.1:0", Partitions: 4})
	var want []window.Key[string]
	var written []query.Option
	for _, name := range []string{"a", "a\x00", "a\x00\x00", "b"} {
		for _, at := range []int64{1000, 1 << 41} {
			key := window.Key[string]{Key: name, Start: at, End: at + 1000}
			partition, offset := i.put(t, in, key, 1, 1)
			want, written = append(want, key), append(written, query.After(in.Name(), partition, offset))
		}
	}
	rows := query.Table(i.App, table)
	if got, err := listKeys(rows.All(ctx, written...)); !slices.Equal(got, want) || err != nil {
		t.Errorf("got %#v, %v; want %#v", got, err, want)
	}
	none := opt.None[window.Key[string]]()
	var watched []window.Key[string]
	for c, err := range rows.Watch(ctx, none, none) {
		if watched = append(watched, c.Key); err != nil || len(watched) == len(want) {
			break
		}
	}
	if !slices.Equal(watched, want) {
		t.Errorf("a watch begins with %#v, want %#v", watched, want)
	}
	slices.Reverse(want)
	if got, err := listKeys(rows.All(ctx, query.Backward())); !slices.Equal(got, want) || err != nil {
		t.Errorf("backward: got %#v, %v; want %#v", got, err, want)
	}
	if got, err := listKeys(rows.All(ctx, query.Backward(), query.Limit(3))); !slices.Equal(got, want[:3]) || err != nil {
		t.Errorf("the last three: got %#v, %v; want %#v", got, err, want[:3])
	}
}

func TestAQueryFailsBeforeItSkipsAWindowedKey(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	top, in := processor.NewTopology("far"), topic.Windowed[string, int64]("windows", time.Second)
	table := ktable.FromWith(top, "rows", in, ktable.NoExpiry(), ktable.PartitionedBy(topic.Custom))
	i := start(t, top, millrace.Config{Listen: "127.0.0.1:0", Partitions: 1})
	put := func(key window.Key[string]) query.Option {
		partition, offset := i.put(t, in, key, 1, 1)
		return query.After(in.Name(), partition, offset)
	}
	var records []*kgo.Record
	for at := range int64(keyorder.MaxHeld) {
		key, err := in.KeySerde().Encode(window.Key[string]{Key: "a\x00\x00", Start: at})
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, &kgo.Record{Topic: in.Name(), Key: key, Value: make([]byte, 8)})
	}
	if err := i.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	rows, none := query.Table(i.App, table), opt.None[window.Key[string]]()
	if got, err := listKeys(rows.All(ctx, put(window.Key[string]{Key: "b"}))); len(got) != len(records)+1 || err != nil {
		t.Errorf("got %d rows, %v; want %d", len(got), err, len(records)+1)
	}
	for row, err := range rows.All(ctx, put(window.Key[string]{Key: "a", Start: 1 << 41})) {
		if !errors.Is(err, state.ErrUnordered) || !errors.Is(err, query.ErrInvalidQuery) {
			t.Errorf("a scan begins with %#v, %v; want ErrUnordered", row.Key, err)
		}
		break
	}
	for c, err := range rows.Watch(ctx, none, none) {
		if !errors.Is(err, state.ErrUnordered) || errors.Is(err, query.ErrBrokenOff) {
			t.Errorf("a watch begins with %#v, %v; want ErrUnordered", c.Key, err)
		}
		break
	}
}
