// SPDX-License-Identifier: Apache-2.0

package runtime_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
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
			connect := func(cfg link.Config) (link.Cluster, error) {
				k, err := c.Connect(cfg)
				return unalterable{k}, err
			}
			wantOutcome(t, c, app(t, c, p, func(cfg *runtime.Config) { cfg.Connect = connect }), "set its retention.ms and retention.bytes to -1", 0)
			wantOutcome(t, c, app(t, c, p), "", 1)
			if _, now := c.Topic(name); now["retention.ms"] != "-1" || now["retention.bytes"] != "-1" {
				t.Errorf("%s has %v", name, now)
			}
		})
	}
}

// unalterable is a cluster on which the client may not change configs.
type unalterable struct{ link.Cluster }

func (unalterable) SetTopicConfigs(context.Context, string, map[string]string) error {
	return errors.New("not authorized")
}
