// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

func TestAGlobalTableNeedsATopicThatKeepsItsRows(t *testing.T) {
	const cure = "millrace configs alter topic g --set cleanup.policy=compact"
	for name, tt := range map[string]struct {
		policy, ms, bytes string
		options           []ktable.GlobalOption
		stop              string
	}{
		"deleted by age":        {"delete", "604800000", "-1", nil, cure},
		"deleted by size":       {"delete", "-1", "1000000", nil, cure},
		"compacted and deleted": {"compact,delete", "604800000", "-1", nil, cure},
		"compacted":             {"compact", "604800000", "-1", nil, ""},
		"kept for good":         {"delete", "-1", "-1", nil, ""},
		"deleted on purpose":    {"delete", "604800000", "-1", []ktable.GlobalOption{ktable.AllowRetention()}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				c.Create("g", 1, map[string]string{"cleanup.policy": tt.policy, "retention.ms": tt.ms, "retention.bytes": tt.bytes})
				fill(c, 1)
				wantOutcome(t, c, app(t, c, defined(t, func(top *processor.Topology) {
					ktable.GlobalWith(top, "rows", plain("g"), tt.options...)
					kstream.From(top, plain("in")).To(plain("out"))
				})), tt.stop, 1)
			})
		})
	}
}

func TestTheRowsOfAGlobalTableExpireAlsoIfTheyAreOlderThanTheOption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk := globalCluster(), newDisk("")
		start := func(options ...ktable.GlobalOption) *engine.App {
			return app(t, c, defined(t, func(top *processor.Topology) {
				kstream.From(top, plain("in")).LeftJoinGlobal(ktable.GlobalWith(top, "rows", plain("g"), options...),
					func(k, _ string) string { return k }, func(_ string, row opt.V[string]) string { return "=" + row.Value }).To(plain("out"))
			}), func(cfg *engine.Config) { cfg.Stores = disk })
		}
		expect := func(want map[string]string) {
			t.Helper()
			runOut()
			if got := ask(t, c, "k1", "k2", "k3"); !maps.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		restart := func(a *engine.App) *engine.App {
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			return start(ktable.Expire(time.Second))
		}
		a := start()
		expect(map[string]string{"k1": "=v1", "k2": "=v2", "k3": "=v3"})
		a = restart(a)
		c.Append("g", kafkaio.AnyPartition, plan.Raw{Key: []byte("k2"), Value: []byte("new"), Timestamp: 1500})
		expect(map[string]string{"k1": "=", "k2": "=new", "k3": "="})
		restart(a)
		c.Append("g", kafkaio.AnyPartition, plan.Raw{Key: []byte("k3"), Value: []byte("new"), Timestamp: 2500})
		expect(map[string]string{"k1": "=", "k2": "=", "k3": "=new"})
	})
}

func TestAGlobalTableReadsThePartitionsThatItsTopicGains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := globalCluster()
		a := app(t, c, lookingUp(t))
		ask(t, c, "k1")
		c.Grow("g", 5)
		c.Append("g", 4, plan.Raw{Key: []byte("new"), Value: []byte("row"), Timestamp: 1})
		time.Sleep(time.Minute) // synctest's clock
		if got := ask(t, c, "new")["new"]; got != "row" {
			t.Errorf("the row of the new partition is %q", got)
		}
		c.Delete("g")
		time.Sleep(time.Minute)
		wantOutcome(t, c, a, `"g"`, 0)
	})
}

func TestTheRetentionOfInternalTopicsIsTurnedOffOrRejected(t *testing.T) {
	p := defined(t, func(top *processor.Topology) {
		kstream.From(top, plain("in")).Repartition("r").ToTable("n").To(plain("out"))
	})
	for name, configs := range map[string]map[string]string{
		"app-r-repartition": {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "1000"},
		"app-n-changelog":   {"cleanup.policy": "compact,delete", "retention.ms": "1000"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := cluster(1)
			c.Create(name, 1, configs)
			fill(c, 1)
			connect := func(cfg kafkaio.Config) (kafkaio.Cluster, error) {
				k, err := c.Connect(cfg)
				return unalterable{k}, err
			}
			wantOutcome(t, c, app(t, c, p, func(cfg *engine.Config) { cfg.Connect = connect }), "set its retention.ms and retention.bytes to -1", 0)
			wantOutcome(t, c, app(t, c, p), "", 1)
			if _, now := c.Topic(name); now["retention.ms"] != "-1" || now["retention.bytes"] != "-1" {
				t.Errorf("%s has %v", name, now)
			}
		})
	}
}

// unalterable is a cluster on which the client may not change configs.
type unalterable struct{ kafkaio.Cluster }

func (unalterable) SetTopicConfigs(context.Context, string, map[string]string) error {
	return errors.New("not authorized")
}

// restricted is a cluster that creates topics on demand, with a retention of an hour, for a user who may lack permissions.
type restricted struct {
	kafkaio.Cluster
	all    *kafkaiotest.Cluster
	hidden string // the topic whose configs the user may not describe
	alter  bool
}

func (r restricted) into(cfg *engine.Config) {
	cfg.Connect = func(cfg kafkaio.Config) (_ kafkaio.Cluster, err error) {
		r.Cluster, err = r.all.Connect(cfg)
		return r, err
	}
}

func (r restricted) Outputs(ctx context.Context, names ...string) (map[string]kafkaio.Topic, error) {
	for _, name := range names {
		hour := map[string]string{"cleanup.policy": "delete", "retention.ms": "3600000"}
		if err := r.CreateTopics(ctx, []kafkaio.NewTopic{{Name: name, Partitions: 1, Configs: hour}}); err != nil {
			return nil, err
		}
	}
	return r.Topics(ctx, names...)
}

func (r restricted) TopicConfigs(ctx context.Context, topics, keys []string) (map[string]map[string]string, error) {
	found, err := r.Cluster.TopicConfigs(ctx, topics, keys)
	if _, ok := found[r.hidden]; ok {
		found[r.hidden] = nil
	}
	return found, err
}

func (r restricted) SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error {
	if !r.alter {
		return kerr.TopicAuthorizationFailed
	}
	return r.Cluster.SetTopicConfigs(ctx, topic, configs)
}

func TestAnExpiredResultStopsWhereTheRetentionIsNotKnownAtTheStart(t *testing.T) {
	for name, tt := range map[string]struct {
		hidden string
		age    time.Duration
		stop   string
	}{
		"expired":         {"", 2 * time.Hour, `topic "out" keeps records for 1h0m0s`},
		"recent":          {"", 30 * time.Minute, ""},
		"hidden, expired": {"out", 2 * time.Hour, "grant DescribeConfigs"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				c.Delete("out")
				c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-tt.age).UnixMilli()})
				wantOutcome(t, c, app(t, c, defined(t, func(top *processor.Topology) {
					kstream.From(top, plain("in")).Repartition("r").ToChosen(func(processor.Record[string, string]) string { return "out" })
				}), restricted{all: c, hidden: tt.hidden}.into), tt.stop, 1)
			})
		})
	}
}

func TestATopicWhoseRetentionIsHiddenIsRejectedAtTheStart(t *testing.T) {
	const cure = "grant DescribeConfigs"
	for name, tt := range map[string]struct {
		hidden  string
		allowed bool // retentions may delete results and global rows
		stop    string
	}{
		"output":                {"out", false, cure},
		"output, allowed":       {"out", true, ""},
		"global table":          {"g", false, cure},
		"global table, allowed": {"g", true, ""},
		"changelog":             {"app-n-changelog", true, cure},
		"repartition topic":     {"app-r-repartition", true, cure},
		"input":                 {"in", false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(1)
				c.Create("g", 1, nil)
				fill(c, 1)
				p := defined(t, func(top *processor.Topology) {
					if tt.allowed {
						ktable.GlobalWith(top, "rows", plain("g"), ktable.AllowRetention())
					} else {
						ktable.Global(top, "rows", plain("g"))
					}
					kstream.From(top, plain("in")).Repartition("r").ToTable("n").To(plain("out"))
				})
				expired := func(cfg *engine.Config) { cfg.WriteExpiredResults = tt.allowed }
				wantOutcome(t, c, app(t, c, p, restricted{all: c, hidden: tt.hidden}.into, expired), tt.stop, 1)
			})
		})
	}
}

func TestTheTopicOfATableIsCreatedOnDemandOnlyIfItCanBeCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := cluster(1), defined(t, func(top *processor.Topology) { kstream.From(top, plain("in")).ToTable("n").To(plain("rows")) })
		for range 2 { // a restart does not get past it
			wantOutcome(t, c, app(t, c, p, restricted{all: c}.into), "grant AlterConfigs", 0)
		}
		wantOutcome(t, c, app(t, c, p, restricted{all: c, alter: true}.into), "", 0)
		if _, configs := c.Topic("rows"); configs["cleanup.policy"] != "compact" {
			t.Errorf("the topic has %v", configs)
		}
	})
}
