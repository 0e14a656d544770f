// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"maps"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
)

// proxied is the bundled broker behind a proxy that makes it look like another product.
func proxied(t testing.TB, p brokerproxy.Product) target {
	b := bundled(t, broker.Config{})
	b.dial = p.Wrap(b.dial)
	return b
}

func exactlyOnce(cfg *engine.Config) { cfg.Guarantee = engine.ExactlyOnce }

func TestWordCountIsExactOnOtherProducts(t *testing.T) {
	testkit.Repetitive(t)
	for _, p := range brokerproxy.Products() {
		t.Run(p.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, want := proxied(t, p), map[string]int64{}
				b.create(t, 16, "wc-in", "wc-out") // enough for fetch sessions
				first, second := newDisk(""), newDisk("")
				for _, d := range []*disk{first, second, first} { // the last one lags
					for k, n := range b.fill(t, "wc-in", 300) {
						want[k] += n
					}
					b.runFor(t, wordcount(t, "wc"), d, exactlyOnce)
				}
				if diff := cmp.Diff(want, b.outputs(t, "wc-out")); diff != "" {
					t.Errorf("counts (-want +got):\n%s", diff)
				}
				if len(first.causes) > 0 {
					t.Errorf("state was set aside: %v", first.causes)
				}
			})
		})
	}
}

// runFor runs an instance until it has had the time, in a bubble, to process all its input.
func (b target) runFor(t *testing.T, p *plan.Plan, d *disk, with ...func(*engine.Config)) {
	t.Helper()
	a := (&process{b: b}).start(t, p, append(with, func(cfg *engine.Config) { cfg.Stores = d })...)
	waitFor(t, "the instance runs", func() bool { return a.State() == engine.Running || a.Err() != nil })
	time.Sleep(3 * time.Second)
	if err := closeApp(a); err != nil {
		t.Fatal(err)
	}
}

func (b target) remove(t *testing.T, topics ...string) {
	t.Helper()
	if _, err := kadm.NewClient(b.client(t)).DeleteTopics(t.Context(), topics...); err != nil {
		t.Fatal(err)
	}
}

// put writes one record for each key.
func (b target) put(t *testing.T, topic, value string, keys ...string) {
	t.Helper()
	var recs []*kgo.Record
	for _, k := range keys {
		recs = append(recs, &kgo.Record{Topic: topic, Key: []byte(k), Value: []byte(value)})
	}
	if err := b.client(t).ProduceSync(t.Context(), recs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func someKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, "k"+strconv.Itoa(i))
	}
	return keys
}

// withoutTopicIDs runs a test in a bubble, under both guarantees, on a cluster with the topics in and out.
func withoutTopicIDs(t *testing.T, test func(t *testing.T, b target, run func(*plan.Plan, *disk))) {
	for name, g := range map[string]engine.Guarantee{"at-least-once": engine.AtLeastOnce, "exactly-once": engine.ExactlyOnce} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := proxied(t, brokerproxy.Product{Versions: brokerproxy.Redpanda().Versions})
				b.create(t, 1, "in", "out")
				test(t, b, func(p *plan.Plan, d *disk) { b.runFor(t, p, d, func(cfg *engine.Config) { cfg.Guarantee = g }) })
			})
		})
	}
}

func TestWithoutTopicIDsAStoreOfAnEarlierChangelogIsRebuilt(t *testing.T) {
	for name, restored := range map[string]bool{"it has written the changelog": false, "it has restored it": true} {
		t.Run(name, func(t *testing.T) {
			withoutTopicIDs(t, func(t *testing.T, b target, run func(*plan.Plan, *disk)) {
				d := newDisk("")
				b.put(t, "in", "v", "old", "old", "old")
				if restored {
					run(counting(t, "n"), newDisk(""))
				}
				run(counting(t, "n"), d)
				run(counting(t, "n"), d) // an idle run forgets nothing

				b.remove(t, "in", "out", "app-n-changelog")
				b.create(t, 1, "in", "out")
				b.put(t, "in", "v", someKeys(10)...)
				run(counting(t, "n"), newDisk(""))

				b.put(t, "in", "v", "old", "k0")
				run(counting(t, "n"), d)
				if got := b.outputs(t, "app-n-changelog"); got["old"] != 1 || got["k0"] != 2 {
					t.Errorf("old = %d and k0 = %d, want 1 and 2", got["old"], got["k0"])
				}
			})
		})
	}
}

func TestWithoutTopicIDsAGlobalTableOfAnEarlierTopicIsReadAgain(t *testing.T) {
	withoutTopicIDs(t, func(t *testing.T, b target, run func(*plan.Plan, *disk)) {
		d := newDisk("")
		b.create(t, 1, "g")
		b.put(t, "g", "old", "gone", "k0")
		run(lookingUp(t), d)
		b.put(t, "g", "old", "k1")
		run(lookingUp(t), d)
		if len(d.causes) > 0 {
			t.Errorf("set aside while the topic is the same: %v", d.causes)
		}
		b.remove(t, "g")
		b.create(t, 1, "g")
		b.put(t, "g", "new", someKeys(5)...)
		b.put(t, "in", "?", "gone", "k0")
		run(lookingUp(t), d)
		got := map[string]string{}
		for _, r := range b.all(t, "out") {
			got[string(r.Key)] = string(r.Value)
		}
		if want := map[string]string{"gone": "none", "k0": "new"}; !maps.Equal(got, want) {
			t.Errorf("rows %v, want %v", got, want)
		}
	})
}

// Either way the group has no offsets, and the changelog says where the input stood.
func TestWithoutTopicIDsANewInputIsToldFromLostOffsets(t *testing.T) {
	withoutTopicIDs(t, func(t *testing.T, b target, run func(*plan.Plan, *disk)) {
		d := newDisk("")
		b.put(t, "in", "v", "a", "a", "a")
		run(counting(t, "n"), d)

		time.Sleep(time.Minute) // the member's session ends
		if _, err := kadm.NewClient(b.client(t)).DeleteGroup(t.Context(), "app"); err != nil {
			t.Fatal(err)
		}
		b.put(t, "in", "v", "a")
		run(counting(t, "n"), d)

		b.remove(t, "in")
		b.create(t, 1, "in")
		b.put(t, "in", "v", "b", "b", "b", "b", "b", "b")
		run(counting(t, "n"), d)
		if got, want := b.outputs(t, "app-n-changelog"), map[string]int64{"a": 4, "b": 6}; !maps.Equal(got, want) {
			t.Errorf("counts %v, want %v", got, want)
		}
	})
}

func TestWithoutTopicIDsAnInstanceEndsWhenATopicIsReplacedUnderIt(t *testing.T) {
	for topic, program := range map[string]func(testing.TB) *plan.Plan{"in": lookingUp, "g": lookingUp, "in-1": summing} {
		t.Run(topic, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := proxied(t, brokerproxy.Redpanda())
				b.create(t, 1, "in", "in-1", "out", "g")
				a, err := engine.Start(t.Context(), program(t), (&process{b: b}).config(func(cfg *engine.Config) { cfg.TopicsInterval = 5 * time.Second }))
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = a.Close(t.Context()) }()
				for range 3 {
					b.put(t, topic, "old", "k")
					time.Sleep(11 * time.Second)
				}
				if err := a.Err(); err != nil {
					t.Fatal(err)
				}
				b.remove(t, topic)
				b.create(t, 1, topic)
				b.put(t, topic, "new", someKeys(5)...)
				time.Sleep(time.Minute)
				if err := a.Err(); !errors.Is(err, engine.ErrTopicDeleted) {
					t.Errorf("Err() = %v, want %v", err, engine.ErrTopicDeleted)
				}
			})
		})
	}
}
