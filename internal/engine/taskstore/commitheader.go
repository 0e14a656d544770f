// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// A group's offsets can be lost while its stores remain: brokers delete them after offsets.retention.minutes without
// members, and people delete them by mistake. So the last record that a commit appends to a changelog has a header with
// the task's input positions:
//
//	version byte = 1
//	number int64                       of the commit; increases with each one
//	count uint16 | count * hash        the stores that the commit changed: FNV-1a of their names, 8 bytes
//	inputs                             as of this commit
//	inputs                             as of the previous commit
//
// where inputs is
//
//	count uint16 | count * (topic | id [16]byte | offset int64 | epoch int32 | metadata)
//
// topic and metadata are each prefixed with their length as a uint16. metadata is the metadata string of the committed
// offset. Integers are big endian. The latest header survives compaction, which never removes the last record of a log.
// An input without a topic holds [CommitHeader.Formats].
const (
	commitHeaderKey     = "millrace.inputs"
	commitHeaderVersion = 1
)

// A CommitHeader identifies a commit. Inputs has the task's input positions by topic as of this commit, and Previous as
// of the commit before. Stores holds the name hashes of the stores that the commit changed.
type CommitHeader struct {
	Number           int64
	Stores           []uint64
	Inputs, Previous map[string]InputPosition
	// Formats is the result of [task.UpgradedForms]. It makes a release that cannot read the inputs' metadata reject
	// rows that it would misread.
	Formats string
}

// An InputPosition is the position in one input topic. It does not apply to a topic of the same name with another id.
type InputPosition struct {
	TopicID [16]byte
	Witness topicidentity.Record // detects a recreated topic that has no id; see AppendWitnesses
	kafkaio.Position
}

func (h *CommitHeader) encode() []byte {
	b := []byte{commitHeaderVersion}
	b = binary.BigEndian.AppendUint64(b, uint64(h.Number))
	b = binary.BigEndian.AppendUint16(b, uint16(len(h.Stores)))
	for _, hash := range h.Stores {
		b = binary.BigEndian.AppendUint64(b, hash)
	}
	inputs := h.Inputs
	if h.Formats != "" {
		inputs = map[string]InputPosition{"": {Metadata: h.Formats}}
		maps.Copy(inputs, h.Inputs)
	}
	return appendInputs(appendInputs(b, inputs), h.Previous)
}

func appendInputs(b []byte, inputs map[string]InputPosition) []byte {
	text := func(s string) {
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
		b = append(b, s...)
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(inputs)))
	for _, topic := range slices.Sorted(maps.Keys(inputs)) {
		in := inputs[topic]
		text(topic)
		b = append(b, in.TopicID[:]...)
		b = binary.BigEndian.AppendUint64(b, uint64(in.Offset))
		b = binary.BigEndian.AppendUint32(b, uint32(in.Epoch))
		text(in.Metadata)
	}
	return b
}

// decodeCommitHeader is the inverse of encode. It reports false if b is damaged or of a later version.
func decodeCommitHeader(b []byte) (*CommitHeader, bool) {
	r := headerReader{rest: b}
	if r.take(1)[0] != commitHeaderVersion {
		return nil, false
	}
	h := &CommitHeader{Number: r.int64()}
	for n := r.uint16(); n > 0 && !r.short; n-- {
		h.Stores = append(h.Stores, uint64(r.int64()))
	}
	h.Inputs, h.Previous = r.inputs(), r.inputs()
	h.Formats = h.Inputs[""].Metadata
	delete(h.Inputs, "")
	return h, !r.short && len(r.rest) == 0
}

// A headerReader decodes a header. Past the end it returns zeros and sets short.
type headerReader struct {
	rest  []byte
	short bool
}

func (r *headerReader) take(n int) []byte {
	if n > len(r.rest) {
		r.short = true
		return make([]byte, n)
	}
	head := r.rest[:n]
	r.rest = r.rest[n:]
	return head
}

func (r *headerReader) uint16() int { return int(binary.BigEndian.Uint16(r.take(2))) }

func (r *headerReader) int64() int64 { return int64(binary.BigEndian.Uint64(r.take(8))) }

func (r *headerReader) text() string { return string(r.take(r.uint16())) }

func (r *headerReader) inputs() map[string]InputPosition {
	of := map[string]InputPosition{}
	for n := r.uint16(); n > 0 && !r.short; n-- {
		topic, in := r.text(), InputPosition{TopicID: [16]byte(r.take(16))}
		in.Offset = r.int64()
		in.Epoch = int32(binary.BigEndian.Uint32(r.take(4)))
		in.Metadata = r.text()
		of[topic] = in
	}
	return of
}

// RecordHeader returns the record header that carries h.
func (h *CommitHeader) RecordHeader() plan.Header {
	return plan.Header{Key: commitHeaderKey, Value: h.encode()}
}

// CommitHeaderIn returns the commit header among the headers of a changelog record. It reports false if there is no
// readable one.
func CommitHeaderIn(headers []plan.Header) (*CommitHeader, bool) {
	var last LastCommit
	last.Note(headers)
	return last.Header()
}

// CommitNumber returns the number of the commit that ends with a changelog record, given the record's headers. It
// returns 0 for any other record.
func CommitNumber(headers []plan.Header) int64 {
	if h, ok := CommitHeaderIn(headers); ok {
		return h.Number
	}
	return 0
}

// A LastCommit tracks the most recent commit header in a sequence of changelog records.
type LastCommit struct {
	encoded []byte // points into the record
	// Complete reports whether the last record had the header. If not, a crash interrupted a later commit.
	Complete bool
}

// Note must be called with the headers of each record, in order.
func (l *LastCommit) Note(headers []plan.Header) {
	i := slices.IndexFunc(headers, func(h plan.Header) bool { return h.Key == commitHeaderKey })
	if l.Complete = i >= 0; l.Complete {
		l.encoded = headers[i].Value
	}
}

// Header decodes the commit header. It reports false if there is no readable one.
func (l LastCommit) Header() (*CommitHeader, bool) { return decodeCommitHeader(l.encoded) }

// Format returns the fingerprint of the format in which the commit wrote a store's rows.
func (l LastCommit) Format(store string) (task.Form, bool) {
	if h, ok := l.Header(); ok {
		for _, in := range h.Inputs {
			if f, ok := task.CommittedForm(in.Metadata, store); ok {
				return f, true
			}
		}
	}
	return task.Form{}, false
}
