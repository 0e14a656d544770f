// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// Brokers also delete a group's offsets when their topic is deleted. Where inputs have no topic id to tell that from a
// loss of the offsets, a second header goes with keptHeader:
//
//	version byte = 1
//	count uint16 | count * (topic | offset int64 | sum uint64)       a witness of each such input
const (
	witnessesHeader  = "millrace.witnesses"
	witnessesVersion = 1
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

// appendWitnesses appends the header, if an input has a witness.
func (s *slot) appendWitnesses(headers []plan.Header) []plan.Header {
	all := map[string]topicidentity.Record{}
	for p, in := range s.inputs() {
		if w := in.witness.Load(); w != nil {
			all[p.Topic] = *w
		}
	}
	if len(all) == 0 {
		return headers
	}
	b := binary.BigEndian.AppendUint16([]byte{witnessesVersion}, uint16(len(all)))
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(topic))), topic...)
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(all[topic].Offset)), all[topic].Sum)
	}
	return append(headers, plan.Header{Key: witnessesHeader, Value: b})
}

// witnessesIn returns the witnesses in the headers of a changelog record, by topic.
func witnessesIn(headers []plan.Header) map[string]topicidentity.Record {
	i := slices.IndexFunc(headers, func(h plan.Header) bool { return h.Key == witnessesHeader })
	if i < 0 {
		return nil
	}
	r, all := keptReader{rest: headers[i].Value}, map[string]topicidentity.Record{}
	if r.take(1)[0] != witnessesVersion {
		return nil
	}
	for n := r.uint16(); n > 0; n-- {
		topic, w := r.text(), topicidentity.Record{Offset: r.int64(), Sum: uint64(r.int64())}
		if r.short {
			return nil
		}
		all[topic] = w
	}
	return all
}

// sameInput reports whether a kept position is of the topic that has the input's name now.
func (a *App) sameInput(ctx context.Context, p kafkaio.Partition, in keptInput) (bool, error) {
	if in.witness.IsZero() {
		return in.id == a.topics.Load().Topics[p.Topic].ID, nil
	}
	found, err := a.cluster.Find(ctx, p, in.witness.Offset)
	return err == nil && !found.Refutes(in.witness), err
}
