// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/plan"
)

// Hold stops the task from processing records until Hold(0) is called. Meanwhile NextRun returns until, a wall-clock
// time. The owner holds a task while the schemas of an offered batch cannot be fetched.
func (t *Task) Hold(until int64) { t.held = until }

// Held returns the time given to Hold.
func (t *Task) Held() int64 { return t.held }

// Offered returns the records of a topic that were offered and not processed.
func (t *Task) Offered(topic string) []plan.Raw { return t.byTopic[topic].offered() }

// checkKeyIDs fails if the schema id of the stored keys has changed, because no stored row would be found again. The id
// is committed in the offset metadata, like a time.
func (t *Task) checkKeyIDs() error {
	for _, n := range t.cfg.Sub.Sources {
		if n.KeySchema == nil || n.KeySchema.KeyID() == 0 || len(t.stores) == 0 {
			continue
		}
		now, was := int64(n.KeySchema.KeyID()), t.observed("key schema "+n.Topic)
		if *was != plan.NoTime && *was != now {
			return fmt.Errorf("the stored keys of topic %q have schema id %d, and the registry now has id %d for them: "+
				"restore the schema under its old id, or reset the application", n.Topic, *was, now)
		}
		*was = now
	}
	return nil
}
