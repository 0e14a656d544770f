// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// If a group's offsets are lost, a task can recover them from a header in its changelog (see CommitHeader). It must not
// do so if the input topic was deleted and recreated, which also deletes the offsets. Without topic ids, the two cases
// look the same. So for each input without a topic id, a second header holds a witness: the offset and checksum of a
// record that was read, which a recreated topic would not have. The header's value is:
//
//	version byte = 1
//	count uint16 | count * (topic | offset int64 | sum uint64)
const (
	witnessesHeader  = "millrace.witnesses"
	witnessesVersion = 1
)

// AppendWitnesses appends the header for the given witnesses, by topic, unless there are none.
func AppendWitnesses(headers []plan.Header, all map[string]topicidentity.Record) []plan.Header {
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

// WitnessesIn returns the witnesses in the headers of a changelog record, by topic.
func WitnessesIn(headers []plan.Header) map[string]topicidentity.Record {
	i := slices.IndexFunc(headers, func(h plan.Header) bool { return h.Key == witnessesHeader })
	if i < 0 {
		return nil
	}
	r, all := headerReader{rest: headers[i].Value}, map[string]topicidentity.Record{}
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
