// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
)

// findWitnesses gives a witness to each input without a topic id that was read before: it may stay idle in this run.
func (a *App) findWitnesses(s *slot) error {
	for p, in := range s.inputs() {
		at := s.origins[p.Topic].Offset
		if at <= 0 || in.internal || a.topics.Load().Topics[p.Topic].HasID() {
			continue
		}
		found, err := a.cluster.Find(s.ctx, p, at-1)
		if err != nil {
			return err
		}
		if found.Status == topicidentity.Present {
			in.witness.Store(&found.Record)
			a.witnesses.note(p, found.Record)
		}
	}
	return nil
}

// noteWitness takes the witness of an input without a topic id from a fetched batch.
func (a *App) noteWitness(in *progress, b *kafkaio.Batch) {
	if len(b.Records) > 0 && !a.topics.Load().Topics[b.Partition.Topic].HasID() {
		w := kafkaio.WitnessOf(&b.Records[0])
		in.witness.Store(&w)
		a.witnesses.note(b.Partition, w)
	}
}

// sameInput reports whether a kept position is of the topic that has the input's name now.
func (a *App) sameInput(ctx context.Context, p kafkaio.Partition, in taskstore.InputPosition) (bool, error) {
	if in.Witness.IsZero() {
		return in.TopicID == a.topics.Load().Topics[p.Topic].ID, nil
	}
	found, err := a.cluster.Find(ctx, p, in.Witness.Offset)
	return err == nil && !found.Refutes(in.Witness), err
}

// witnesses returns the witnesses of the inputs that have one, by topic.
func (s *slot) witnesses() map[string]topicidentity.Record {
	all := map[string]topicidentity.Record{}
	for p, in := range s.inputs() {
		if w := in.witness.Load(); w != nil {
			all[p.Topic] = *w
		}
	}
	return all
}
