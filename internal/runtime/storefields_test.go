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
	"github.com/millrace/millrace/state"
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

// inDirectory gives an application a data directory.
type inDirectory struct {
	state.Backend
	dir string
}

func (b inDirectory) Dir() string { return b.dir }

func TestAFieldIsNotDroppedFromUnreadRecordsOfARepartitionTopic(t *testing.T) {
	const lost = "field Cents of msgpack(runtime_test.order) is dropped"
	old, now := orderVersions(t)
	for name, tt := range map[string]struct {
		unread, noLayout bool
		onChange         runtime.OnStoreChange
		stop             string
		results          int
	}{
		"drained":                  {results: 1},
		"unread":                   {unread: true, stop: lost},
		"unread, without a layout": {unread: true, noLayout: true, stop: lost},
		"given up":                 {unread: true, onChange: runtime.RebuildStore, results: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dir := cluster(1), t.TempDir()
				with := func(cfg *runtime.Config) {
					cfg.Rescalable, cfg.OnStoreChange = true, tt.onChange
					if tt.noLayout {
						cfg.Stores, cfg.Connect = inDirectory{state.Memory(), dir}, func(cfg link.Config) (link.Cluster, error) {
							k, err := c.Connect(cfg)
							return withoutLayout{k}, err
						}
					}
				}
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

func runAndClose(t *testing.T, c *linktest.Cluster, a *runtime.App) {
	t.Helper()
	wantOutcome(t, c, a, "", 1)
	if err := closeApp(a); err != nil {
		t.Fatal(err)
	}
}
