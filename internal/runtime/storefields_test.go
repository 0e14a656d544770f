// SPDX-License-Identifier: Apache-2.0

package runtime_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/link/linktest"
	"github.com/millrace/millrace/kstream"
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
type withoutLayout struct{ link.Cluster }

func (c withoutLayout) CreateTopics(ctx context.Context, topics []link.NewTopic) error {
	if len(topics) > 0 && topics[0].Name == plan.LayoutTopic("app") {
		return errors.New("not authorized")
	}
	return c.Cluster.CreateTopics(ctx, topics)
}

func TestAFieldIsNotDroppedFromUnreadRecordsOfARepartitionTopic(t *testing.T) {
	const lost = "field Cents of msgpack(runtime_test.order) is dropped"
	old, now := orderVersions(t)
	for name, tt := range map[string]struct {
		unread   bool
		onChange runtime.OnStoreChange
		stop     string
		results  int
	}{
		"drained":  {results: 1},
		"unread":   {unread: true, stop: lost},
		"given up": {unread: true, onChange: runtime.RebuildStore, results: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				with := func(cfg *runtime.Config) { cfg.Rescalable, cfg.OnStoreChange = true, tt.onChange }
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
				wantOutcome(t, c, app(t, c, tt.plan, func(cfg *runtime.Config) {
					cfg.Rescalable, cfg.Connect = true, func(cfg link.Config) (link.Cluster, error) {
						k, err := c.Connect(cfg)
						return withoutLayout{k}, err
					}
				}), tt.stop, 1)
				if tt.created && len(c.Records(link.Partition{Topic: plan.LayoutTopic("app")})) != 1 {
					t.Error("the layout was not written")
				}
			})
		})
	}
}

func TestFieldsNeedALayoutThatCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, now := orderVersions(t)
		c, with := cluster(1), func(cfg *runtime.Config) { cfg.Rescalable = true }
		fill(c, 1)
		runAndClose(t, c, app(t, c, old, with))
		c.Fault(func(_ string, p link.Partition) error {
			if p.Topic == plan.LayoutTopic("app") {
				return errors.New("not authorized")
			}
			return nil
		})
		wantOutcome(t, c, app(t, c, now, with), "the fields of the stored types cannot be checked", 1)
	})
}

func runAndClose(t *testing.T, c *linktest.Cluster, a *runtime.App) {
	t.Helper()
	wantOutcome(t, c, a, "", 1)
	if err := closeApp(a); err != nil {
		t.Fatal(err)
	}
}
