// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/plan"
)

// Hold has the task process no record before the time of day until, which NextRun then returns; 0 ends that. Its
// owner holds it while the schemas of an offered batch can't be fetched.
func (t *Task) Hold(until int64) { t.held = until }

// Held returns the time given to Hold.
func (t *Task) Held() int64 { return t.held }

// Offered returns the records of a topic that were offered and not processed.
func (t *Task) Offered(topic string) []plan.Raw { return t.byTopic[topic].offered() }

// checkKeyIDs refuses to go on if the schema id in the stored keys has changed, because no row would be found again.
// The id is committed with the offsets, like a time.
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
