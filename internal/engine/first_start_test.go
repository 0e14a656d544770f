// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// lagging is a cluster whose brokers list the topic counts only from some time on.
type lagging struct {
	kafkaio.Cluster
	until time.Time
}

func (l lagging) Topics(ctx context.Context, names ...string) (map[string]kafkaio.Topic, error) {
	found, err := l.Cluster.Topics(ctx, names...)
	if time.Now().Before(l.until) {
		delete(found, "counts")
	}
	return found, err
}

func (l lagging) Outputs(ctx context.Context, names ...string) (map[string]kafkaio.Topic, error) {
	return l.Topics(ctx, names...)
}

func TestAnOutputIsAwaitedForAsLongAsTheControllerHasIt(t *testing.T) {
	p := defined(t, func(top *processor.Topology) {
		kstream.From(top, plain("in")).GroupByKey().Count("n").To(topic.Of[string, int64]("counts"))
	})
	for _, created := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := cluster(4)
			if created {
				c.Create("counts", 1, nil)
			}
			a := app(t, c, p, func(cfg *engine.Config) {
				cfg.Connect = func(cfg kafkaio.Config) (kafkaio.Cluster, error) {
					k, err := c.Connect(cfg)
					return lagging{k, time.Now().Add(2 * time.Minute)}, err
				}
			})
			if !created {
				time.Sleep(5 * time.Second) // synctest's clock
				if err := a.Err(); err == nil || !strings.Contains(err.Error(), `create ["counts"]`) {
					t.Errorf("%v, want the missing topic", err)
				}
				return
			}
			time.Sleep(3 * time.Minute)
			if tasks, err := len(a.Progress().Tasks), a.Err(); err != nil || tasks != 4 {
				t.Errorf("%d of 4 tasks have started: %v", tasks, err)
			}
			if _, configs := c.Topic("counts"); configs["cleanup.policy"] != "compact" {
				t.Errorf("the topic of a table that was created on demand has %v", configs)
			}
		})
	}
}

// Apache Kafka confirms a new topic a moment before its brokers list it.
func TestASourceTopicThatShowsRightAfterTheStartIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkaiotest.New("c")
		c.Create("out", 1, nil)
		a := app(t, c, counting(t, "n"))
		time.Sleep(time.Second) // simulated
		c.Create("in", 2, nil)
		fill(c, 10)
		until(t, "the records are processed", func() bool { return a.Err() != nil || a.Progress().Records == 10 })
		if err := a.Err(); err != nil {
			t.Error(err)
		}
	})
}
