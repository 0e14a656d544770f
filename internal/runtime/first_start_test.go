// SPDX-License-Identifier: Apache-2.0

package runtime_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/runtime/link/linktest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The broker takes eight seconds to show an output that it creates on demand. That is likely only behind many new partitions.
func TestOutputsAreAwaitedLongerBehindManyNewPartitions(t *testing.T) {
	p := defined(t, func(top *processor.Topology) {
		kstream.From(top, plain("in")).GroupByKey().Count("n").To(topic.Of[string, int64]("counts"))
	})
	for partitions, starts := range map[int32]bool{4: false, 200: true} {
		synctest.Test(t, func(t *testing.T) {
			c := cluster(partitions)
			a := app(t, c, p)
			time.Sleep(8 * time.Second) // synctest's clock
			c.Create("counts", 1, nil)
			time.Sleep(time.Second)
			err := a.Err()
			if tasks := len(a.Progress().Tasks); starts && (err != nil || tasks != int(partitions)) {
				t.Errorf("%d of %d tasks have started: %v", tasks, partitions, err)
			}
			if !starts && (err == nil || !strings.Contains(err.Error(), `create ["counts"]`)) {
				t.Errorf("with %d partitions: %v, want the missing topic", partitions, err)
			}
		})
	}
}

// Apache Kafka confirms a new topic a moment before its brokers list it.
func TestASourceTopicThatShowsRightAfterTheStartIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := linktest.New("c")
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
