// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A process that dies between writing a changelog and committing the offsets leaves rows that come again. Nobody is
// told of them before they have.
func TestQueriesDoNotSeeWhatWasNeverCommitted(t *testing.T) {
	c, in := cluster(1), kafkaio.Partition{Topic: "in"}
	fill(c, 100)
	first := app(t, c, counting(t, "n"))
	committed(t, c)
	if err := closeApp(first); err != nil {
		t.Fatal(err)
	}
	all := c.Committed("app", in)
	c.Commit("app", map[kafkaio.Partition]int64{in: all - 10}) // as if it had died before the last commit
	second := app(t, c, counting(t, "n"))
	second.Pause()
	until(t, "the task is restored", func() bool { return second.State() == engine.Running })
	id := assign.TaskID{Sub: "in"}
	_, err := second.Part(id)
	if e, ok := errors.AsType[*engine.ElsewhereError](err); !ok || !e.Restoring {
		t.Errorf("the stores answer before the inputs have come as far as they were: %v", err)
	}
	second.Resume()
	until(t, "the stores answer", func() bool {
		part, err := second.Part(id)
		return err == nil && part.Check() == nil
	})
	if at := c.Committed("app", in); at != all {
		t.Errorf("the stores answer when offset %d of %d is committed", at, all)
	}
}
