// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

var (
	orders = topic.JSON[string, value]("orders").Time(value.time)
	prices = topic.JSON[string, value]("prices")
)

func priced(order value, price opt.V[value]) string { return pair(order.Text, price.Value.Text) }

func pricing(prices topic.Topic[string, value], options ...ktable.OptionFor[value]) *processor.Topology {
	t := processor.NewTopology("app")
	kstream.From(t, orders).LeftJoinTable(ktable.FromWith(t, "prices", prices, options...), priced).To(results)
	return t
}

// at is a record of the key "k" with an event time, stamped so much later.
func at(ms int64, text string, delay int64) record {
	return record{key: "k", text: text, at: epoch + ms, timestamp: epoch + ms + delay}
}

func load(d *testdriver.Driver, topic string, records ...record) {
	for _, r := range records {
		d.LoadBytes(topic, r.bytes())
	}
}

func expect(t *testing.T, got []event, want ...string) {
	t.Helper()
	var lines []string
	for _, e := range got {
		lines = append(lines, e.String())
	}
	if diff := cmp.Diff(want, lines); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
}

func TestAStreamMeetsTheRowsOfItsTime(t *testing.T) {
	const day = loadedAt - epoch
	for name, tt := range map[string]struct {
		topology *processor.Topology
		delay    int64
		want     []string
	}{
		"a field, written live":  {pricing(prices.Time(value.time)), 30, []string{"k=a&3@100", "k=b&4@250", "k=c&@350", "k=d&5@450"}},
		"a field, loaded later":  {pricing(prices.Time(value.time)), day, []string{"k=a&3@100", "k=b&4@250", "k=c&@350", "k=d&5@450"}},
		"declared timestamps":    {pricing(prices.TimeFromTimestamps()), 0, []string{"k=a&3@100", "k=b&4@250", "k=c&@350", "k=d&5@450"}},
		"a table with versions":  {pricing(prices, ktable.Versioned(time.Hour)), 0, []string{"k=a&3@100", "k=b&4@250", "k=c&@350", "k=d&5@450"}},
		"no time: the last rows": {pricing(prices), day, []string{"k=a&5@100", "k=b&5@250", "k=c&5@350", "k=d&5@450"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := testdriver.Partitioned(t, tt.topology, 3)
			load(d, "orders", at(100, "a", day), at(250, "b", day), at(350, "c", day), at(450, "d", day))
			load(d, "prices", at(100, "3", tt.delay), at(200, "4", tt.delay), at(300, "", tt.delay), at(400, "5", tt.delay))
			d.Run()
			expect(t, resultsOf(d), tt.want...)
			if now, _ := d.StreamTime("orders"); now != epoch+450 {
				t.Errorf("stream time is %d ms after the last order", now-epoch-450)
			}
		})
	}
}

func TestATombstoneHasTheSameTimeAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "orders", "prices")
		s.write("prices", at(100, "3", 5000))
		s.start(pricing(prices.Time(value.time)))
		expect(t, s.results())
		s.stop()
		s.write("prices", at(300, "", 5000))
		s.write("orders", at(299, "a", 0))
		s.write("orders", at(300, "b", 0))
		s.start(pricing(prices.Time(value.time)))
		expect(t, s.results(), "k=a&3@299", "k=b&@300")
	})
}

func TestATombstoneOfAStreamDoesNotMoveTimeToTheDayOfTheLoad(t *testing.T) {
	top := processor.NewTopology("app")
	byField := kstream.TimeBy(func(r processor.Record[string, value], _ int64) int64 { return r.Value.At })
	kstream.From(top, orders).LeftJoinTable(kstream.From(top, prices, byField).ToTable("prices"), priced).To(results)
	d := testdriver.New(t, top)
	load(d, "prices", at(100, "3", 9000), at(200, "", 9000), at(300, "4", 9000))
	load(d, "orders", at(150, "a", 0), at(250, "b", 0), at(350, "c", 0))
	d.Run()
	expect(t, resultsOf(d), "k=a&3@150", "k=b&@250", "k=c&4@350")
}

func TestAValueWithoutItsTimeMeetsThePolicy(t *testing.T) {
	timed := prices.Time(func(v value) time.Time {
		if v.At == 0 {
			return time.Time{}
		}
		return v.time()
	})
	without := record{key: "k", text: "none"}
	d := testdriver.New(t, pricing(timed))
	load(d, "prices", without)
	if err := d.TryRun(); err == nil || !strings.Contains(err.Error(), "0001-01-01T00:00:00Z, before 1970") {
		t.Errorf("error = %v, want one that names the time", err)
	}

	d = testdriver.New(t, pricing(timed), processor.Config{OnDecodeError: processor.DeadLetter("bad")})
	load(d, "prices", at(100, "3", 0), without, at(300, "4", 0))
	load(d, "orders", at(200, "a", 0))
	d.Run()
	expect(t, resultsOf(d), "k=a&3@200")
	if letter, _ := d.ReadBytes("bad"); !strings.Contains(string(letter.Value), "none") {
		t.Errorf("the dead letter is %q", letter.Value)
	}
}

func TestSourcesShareATopicThatDeclaresItsTime(t *testing.T) {
	top := processor.NewTopology("app")
	latest := ktable.From(top, "latest", orders)
	kstream.From(top, orders).LeftJoinTable(latest, priced).To(results)
	d := testdriver.New(t, top)
	load(d, "orders", at(100, "a", 7), at(200, "b", 7))
	d.Run()
	expect(t, resultsOf(d), "k=a&a@100", "k=b&b@200")

	kstream.From(top, orders.TimeFromTimestamps()).MapValues(value.text).To(results)
	if _, err := plan.GraphOf(top).Build(); err == nil || !strings.Contains(err.Error(), "takes the time from elsewhere") {
		t.Errorf("two times for one topic give the error %v", err)
	}
}

func TestInnerJoinsCountTheirMisses(t *testing.T) {
	top, names := processor.NewTopology("app"), topic.JSON[string, value]("names")
	first := func(order, _ value) value { return order }
	kstream.From(top, orders).JoinTable(ktable.From(top, "prices", prices), first).
		JoinGlobal(ktable.Global(top, "names", names), func(_ string, order value) string { return order.Text }, first).
		MapValues(value.text).To(results)
	d := testdriver.Partitioned(t, top, 2)
	load(d, "orders", at(1, "known", 0), at(2, "unknown", 0), record{key: "other", text: "known", at: epoch})
	load(d, "prices", at(0, "3", 0))
	load(d, "names", record{key: "known", text: "name", timestamp: loadedAt})
	d.Run()
	expect(t, resultsOf(d), "k=known@1")
	if diff := cmp.Diff(map[string]int64{"no row to join": 2}, d.Dropped()); diff != "" {
		t.Errorf("dropped (-want +got):\n%s", diff)
	}
}

func TestARecordMeetsTheGlobalRowThatWasWrittenBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top := processor.NewTopology("app")
		kstream.From(top, orders).
			LeftJoinGlobal(ktable.Global(top, "prices", prices), func(_ string, order value) string { return order.Text }, priced).To(results)
		s := newSite(t, 2, "orders", "prices")
		s.start(top)
		expect(t, s.results())
		var want []string
		for i := range int64(60) { // each row is written twice, and not again before its order is processed
			product, price := fmt.Sprint("p", i%30), fmt.Sprint(i)
			s.write("prices", record{key: product, text: price, partition: int32(i % 2)})
			s.write("orders", at(i, product, 0))
			want = append(want, fmt.Sprintf("k=%s@%d", pair(product, price), i))
			time.Sleep(7 * time.Millisecond) // of the bubble
		}
		expect(t, s.results(), want...)
	})
}
