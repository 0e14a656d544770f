// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/processor"
)

func TestADeadLetterIsReplayedAfterItsStepMovedToATopology(t *testing.T) {
	define := func(t *processor.Topology, failure error) {
		from(t, "in").TryMapValues(func(v string) (string, error) { return v, nil }).
			TryMapValues(func(v string) (string, error) { return v, failure }).OnError(processor.DeadLetter("dead")).
			GroupByKey().Count("passed")
		from(t, "in").GroupByKey().Count("all")
	}
	before, after := processor.NewTopology("app"), processor.NewTopology("app")
	define(before, errors.New("broken"))
	define(after.AddTopology("mended"), nil)
	c := newCluster(t)
	i := c.start("a", before)
	c.expect(i, "all", 1, c.put("in"))
	c.stop(i)
	i = c.start("a", after)
	c.awaitTasks(2, i)
	check(t, instance.Of(i.App).Engine.Replay(c.ctx, kafkaio.Partition{Topic: "dead", Num: kafkaio.PartitionFor([]byte("x"), 2)}, 0))
	c.expect(i, "passed", 2, c.put("in"))
}
