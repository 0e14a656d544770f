// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// commitHeaders returns the headers for the last changelog record of each store in a commit. They hold the input
// positions of this commit and of the previous one: see [taskstore.CommitHeader].
func (t *assignedTask) commitHeaders(frozen *task.Sealed) []plan.Header {
	if len(frozen.Layers) == 0 {
		return nil
	}
	h := taskstore.CommitHeader{Number: frozen.Number, Previous: t.positions, Inputs: map[string]taskstore.InputPosition{}}
	var changed []statestore.Core
	for _, l := range frozen.Layers {
		h.Stores, changed = append(h.Stores, task.HashName(l.Store.Name())), append(changed, l.Store)
	}
	h.Formats = task.UpgradedForms(changed)
	topics := t.app.topics.Load().Topics
	for topic, at := range frozen.Next {
		h.Inputs[topic] = taskstore.InputPosition{
			TopicID:  topics[topic].ID,
			Position: kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: frozen.Metadata[topic]},
		}
	}
	t.positions = h.Inputs
	return taskstore.AppendWitnesses([]plan.Header{h.RecordHeader()}, t.witnesses())
}

// witnesses returns the offset and checksum of a record of each input without a topic id, by topic: see readWitnesses.
func (t *assignedTask) witnesses() map[string]topicidentity.Record {
	all := map[string]topicidentity.Record{}
	for p, in := range t.inputs() {
		if w := in.witness.Load(); w != nil {
			all[p.Topic] = *w
		}
	}
	return all
}
