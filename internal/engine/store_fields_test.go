// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// carrying sends values of type V through a repartition topic.
func carrying[V any](t *testing.T) *plan.Plan {
	return defined(t, func(top *processor.Topology) {
		kstream.From(top, plain("in")).MapValues(func(string) (v V) { return v }).Repartition("r").MapValues(func(V) string { return "v" }).To(plain("out"))
	})
}

// orderVersions returns two versions of a program. The second has renamed a field of a type with the same name.
func orderVersions(t *testing.T) (old, now *plan.Plan) {
	{
		type order struct{ Cents int64 }
		old = carrying[order](t)
	}
	type order struct{ Amount int64 }
	return old, carrying[order](t)
}

// withoutLayout is a cluster on which the topic of the layout may not be created.
type withoutLayout struct{ kafkaio.Cluster }

func (c withoutLayout) CreateTopics(ctx context.Context, topics []kafkaio.NewTopic) error {
	if len(topics) > 0 && topics[0].Name == plan.LayoutTopic("app") {
		return errors.New("not authorized")
	}
	return c.Cluster.CreateTopics(ctx, topics)
}

func TestAFieldIsNotDroppedFromUnreadRecordsOfARepartitionTopic(t *testing.T) {
	const lost = "field Cents of msgpack(engine_test.order) is dropped"
	old, now := orderVersions(t)
	for name, tt := range map[string]struct {
		unread   bool
		onChange engine.OnStoreChange
		stop     string
		results  int
	}{
		"drained":  {results: 1},
		"unread":   {unread: true, stop: lost},
		"given up": {unread: true, onChange: engine.RebuildStore, results: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				with := func(cfg *engine.Config) { cfg.Rescalable, cfg.OnStoreChange = true, tt.onChange }
				c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v")})
				runAndClose(t, c, app(t, c, old, with))
				if tt.unread {
					c.Append("app-r-repartition", 0, plan.Raw{Key: []byte("k"), Value: []byte("\x81\xa5Cents\x07")})
				}
				wantOutcome(t, c, app(t, c, now, with), tt.stop, tt.results)
			})
		})
	}
}

func TestFieldsNeedALayoutThatCanBeWritten(t *testing.T) {
	fields, _ := orderVersions(t)
	for name, tt := range map[string]struct {
		plan    *plan.Plan
		created bool
		stop    string
	}{
		"fields":                     {plan: fields, stop: "create topic " + plan.LayoutTopic("app")},
		"fields, topic made by hand": {plan: fields, created: true},
		"no fields":                  {plan: carrying[string](t)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				if tt.created {
					c.Create(plan.LayoutTopic("app"), 1, map[string]string{"cleanup.policy": "compact"})
				}
				fill(c, 1)
				wantOutcome(t, c, app(t, c, tt.plan, func(cfg *engine.Config) {
					cfg.Rescalable, cfg.Connect = true, func(cfg kafkaio.Config) (kafkaio.Cluster, error) {
						k, err := c.Connect(cfg)
						return withoutLayout{k}, err
					}
				}), tt.stop, 1)
				if tt.created && len(c.Records(kafkaio.Partition{Topic: plan.LayoutTopic("app")})) != 1 {
					t.Error("the layout was not written")
				}
			})
		})
	}
}

func TestFieldsNeedALayoutThatCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, now := orderVersions(t)
		c, with := cluster(1), func(cfg *engine.Config) { cfg.Rescalable = true }
		fill(c, 1)
		runAndClose(t, c, app(t, c, old, with))
		c.Fault(func(_ string, p kafkaio.Partition) error {
			if p.Topic == plan.LayoutTopic("app") {
				return errors.New("not authorized")
			}
			return nil
		})
		wantOutcome(t, c, app(t, c, now, with), "the fields of the stored types cannot be checked", 1)
	})
}

func runAndClose(t *testing.T, c *kafkaiotest.Cluster, a *engine.App) {
	t.Helper()
	wantOutcome(t, c, a, "", 1)
	if err := closeApp(a); err != nil {
		t.Fatal(err)
	}
}

// keeping stores values of type V.
func keeping[V any](t *testing.T) *plan.Plan {
	return defined(t, func(top *processor.Topology) {
		rows := kstream.From(top, plain("in")).MapValues(func(string) (v V) { return v }).GroupByKey().Reduce("rows", func(_, v V) V { return v })
		kstream.FromTable(rows).MapValues(func(opt.V[V]) string { return "v" }).To(plain("out"))
	})
}

// storeVersions returns three versions of a program. The second has added a field, and the third has renamed one.
func storeVersions(t *testing.T) (first, grown, renamed *plan.Plan) {
	{
		type order struct{ Cents int64 }
		first = keeping[order](t)
	}
	{
		type order struct{ Cents, Items int64 }
		grown = keeping[order](t)
	}
	type order struct{ Amount, Items int64 }
	return first, grown, keeping[order](t)
}

func TestWithoutItsLayoutAnApplicationStartsOnlyWithTheSameFields(t *testing.T) {
	const lost = "start that version once"
	first, grown, renamed := storeVersions(t)
	carried, carriedRenamed := orderVersions(t)
	forget := func(c *kafkaiotest.Cluster) { c.Forget("app", kafkaio.Partitions("in", 2)...) }
	reset := func(c *kafkaiotest.Cluster) { c.Delete("app-rows-changelog") }
	type start struct {
		plan     *plan.Plan
		onChange engine.OnStoreChange
		stop     string
	}
	for name, tt := range map[string]struct {
		before []*plan.Plan // each processes one record, in a partition of its own
		also   func(*kafkaiotest.Cluster)
		after  []start
	}{
		"unchanged":         {before: []*plan.Plan{first}, after: []start{{plan: first}}},
		"renamed":           {before: []*plan.Plan{grown}, after: []start{{plan: renamed, stop: lost}, {plan: renamed, stop: lost}}},
		"cured":             {before: []*plan.Plan{first}, after: []start{{plan: grown, stop: lost}, {plan: first}, {plan: grown}}},
		"given up":          {before: []*plan.Plan{grown}, after: []start{{plan: renamed, onChange: engine.RebuildStore}, {plan: renamed}}},
		"the latest counts": {before: []*plan.Plan{first, grown}, after: []start{{plan: first, stop: lost}, {plan: grown}}},
		"offsets lost too":  {before: []*plan.Plan{grown}, also: forget, after: []start{{plan: renamed, stop: lost}}},
		"changelog deleted": {before: []*plan.Plan{grown}, also: reset, after: []start{{plan: renamed}}},
		"repartition topic": {before: []*plan.Plan{carried}, after: []start{{plan: carriedRenamed, stop: lost}, {plan: carried}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(2)
				run := func(s start) {
					t.Helper()
					a := app(t, c, s.plan, func(cfg *engine.Config) { cfg.Rescalable, cfg.OnStoreChange = true, s.onChange })
					runOut()
					if err := closeApp(a); (err == nil) != (s.stop == "") || err != nil && !strings.Contains(err.Error(), s.stop) {
						t.Fatalf("the application ends with %v, want %q", err, s.stop)
					}
				}
				for i, p := range tt.before {
					c.Append("in", int32(i), plan.Raw{Value: []byte("v"), Key: keyIn(int32(i))})
					run(start{plan: p})
				}
				if c.Delete(plan.LayoutTopic("app")); tt.also != nil {
					tt.also(c)
				}
				for _, s := range tt.after {
					run(s)
				}
			})
		})
	}
}

// keyIn returns a key that belongs to one of two partitions.
func keyIn(partition int32) []byte {
	key := []byte("a")
	for int32(partitioning.Murmur2Hash(key)%2) != partition {
		key[0]++
	}
	return key
}
