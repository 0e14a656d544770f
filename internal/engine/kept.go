// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// The group's offsets can be lost while the stores are there: brokers delete them when a
// group had no members for offsets.retention.minutes, and operators do by mistake. So the last record
// that a commit appends to a changelog says in a header where the task's inputs stand:
//
//	version byte = 1
//	number int64                       of the commit: a later one has a higher
//	count uint16 | count * hash        of the stores that the commit changed: FNV-1a of their names, 8 bytes
//	inputs                             as of this commit
//	inputs                             as of the one before it
//
// with inputs as
//
//	count uint16 | count * (topic | id [16]byte | offset int64 | epoch int32 | metadata)
//
// where topic and metadata have their length before them, as a uint16, and metadata is that of the
// committed offset. Integers are big endian. The last record of a log outlives its compaction.
const (
	keptHeader  = "millrace.inputs"
	keptVersion = 1
)

// ErrOffsetsLost says that an application has state and no committed offsets, and that it is not
// known where the state stands.
var ErrOffsetsLost = errors.New("the group's committed offsets are lost: its stores have state, and what was counted would be counted again")

// A kept is what a header says.
type kept struct {
	number      int64
	stores      []uint64
	now, before map[string]keptInput
}

// A keptInput is where an input stands, by topic. A topic of another id is another topic.
type keptInput struct {
	id      [16]byte
	witness topicidentity.Record // from witnessesHeader
	kafkaio.Position
}

func (k *kept) encode() []byte {
	b := []byte{keptVersion}
	b = binary.BigEndian.AppendUint64(b, uint64(k.number))
	b = binary.BigEndian.AppendUint16(b, uint16(len(k.stores)))
	for _, hash := range k.stores {
		b = binary.BigEndian.AppendUint64(b, hash)
	}
	return appendInputs(appendInputs(b, k.now), k.before)
}

func appendInputs(b []byte, inputs map[string]keptInput) []byte {
	text := func(s string) {
		b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
		b = append(b, s...)
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(inputs)))
	for _, topic := range slices.Sorted(maps.Keys(inputs)) {
		in := inputs[topic]
		text(topic)
		b = append(b, in.id[:]...)
		b = binary.BigEndian.AppendUint64(b, uint64(in.Offset))
		b = binary.BigEndian.AppendUint32(b, uint32(in.Epoch))
		text(in.Metadata)
	}
	return b
}

// decodeKept reads what encode has written. false: it is damaged, or of a later version.
func decodeKept(b []byte) (*kept, bool) {
	r := keptReader{rest: b}
	if r.take(1)[0] != keptVersion {
		return nil, false
	}
	k := &kept{number: r.int64()}
	for n := r.uint16(); n > 0 && !r.short; n-- {
		k.stores = append(k.stores, uint64(r.int64()))
	}
	k.now, k.before = r.inputs(), r.inputs()
	return k, !r.short && len(r.rest) == 0
}

// A keptReader takes a header apart. Where it is cut short, zeros follow.
type keptReader struct {
	rest  []byte
	short bool
}

func (r *keptReader) take(n int) []byte {
	if n > len(r.rest) {
		r.short = true
		return make([]byte, n)
	}
	head := r.rest[:n]
	r.rest = r.rest[n:]
	return head
}

func (r *keptReader) uint16() int  { return int(binary.BigEndian.Uint16(r.take(2))) }
func (r *keptReader) int64() int64 { return int64(binary.BigEndian.Uint64(r.take(8))) }
func (r *keptReader) text() string { return string(r.take(r.uint16())) }

func (r *keptReader) inputs() map[string]keptInput {
	of := map[string]keptInput{}
	for n := r.uint16(); n > 0 && !r.short; n-- {
		topic, in := r.text(), keptInput{id: [16]byte(r.take(16))}
		in.Offset = r.int64()
		in.Epoch = int32(binary.BigEndian.Uint32(r.take(4)))
		in.Metadata = r.text()
		of[topic] = in
	}
	return of
}

// keep makes the header that goes with a commit of a task, and remembers its positions for the next.
func (s *slot) keep(a *App, sealed *task.Sealed) []plan.Header {
	if len(sealed.Layers) == 0 {
		return nil
	}
	k := kept{number: sealed.Number, before: s.kept, now: map[string]keptInput{}}
	for _, l := range sealed.Layers {
		k.stores = append(k.stores, task.HashName(l.Store.Name()))
	}
	topics := a.topics.Load().Topics
	for topic, at := range sealed.Next {
		k.now[topic] = keptInput{id: topics[topic].ID, Position: kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: sealed.Metadata[topic]}}
	}
	s.kept = k.now
	return s.appendWitnesses([]plan.Header{{Key: keptHeader, Value: k.encode()}})
}

// keptPositions finds where inputs without a committed offset stand by what the changelogs of their
// tasks say. Inputs in neither answer are new. lost are those of which it is not known.
func (a *App) keptPositions(ctx context.Context, parts []kafkaio.Partition, committed map[kafkaio.Partition]kafkaio.Position) (
	found map[kafkaio.Partition]kafkaio.Position, lost map[kafkaio.Partition]error, err error,
) {
	found, lost = map[kafkaio.Partition]kafkaio.Position{}, map[kafkaio.Partition]error{}
	asked := map[assign.TaskID][]kafkaio.Partition{}
	known, topics := map[assign.TaskID]bool{}, a.topics.Load()
	for _, p := range parts {
		sub := topics.Subs[p.Topic]
		if sub == nil || len(sub.Stores) == 0 {
			continue
		}
		id := assign.TaskID{Sub: sub.Name, Partition: p.Num}
		if _, ok := committed[p]; ok {
			known[id] = true
		} else {
			asked[id] = append(asked[id], p)
		}
	}
	if len(asked) == 0 {
		return found, lost, nil
	}
	var logs []kafkaio.Partition
	for id, ins := range asked {
		for _, st := range topics.Subs[ins[0].Topic].Stores {
			logs = append(logs, kafkaio.Partition{Topic: a.plan.Changelog(st.Name), Num: id.Partition})
		}
	}
	ranges, err := a.cluster.Ranges(ctx, logs)
	if err != nil {
		return nil, nil, err
	}
	for id, ins := range asked {
		at, state, err := a.newest(ctx, topics.Subs[ins[0].Topic], id.Partition, ranges)
		if err != nil {
			return nil, nil, err
		}
		for _, p := range ins {
			in, ok := at[p.Topic]
			if ok {
				if ok, err = a.sameInput(ctx, p, in); err != nil {
					return nil, nil, err
				}
			}
			switch {
			case ok:
				found[p] = in.Position
			case state && at == nil && !known[id]:
				lost[p] = fmt.Errorf("%s: %w: begin anew (millrace app reset %s), or say where it goes on (millrace offsets reset %s)",
					p, ErrOffsetsLost, a.plan.App, a.plan.App)
			}
		}
	}
	if len(found) > 0 {
		a.log.Warn("committed offsets of the group are lost: inputs go on where the stores of their tasks stand", "partitions", len(found))
	}
	return found, lost, nil
}

// newest gives a task's inputs as of the last commit that all its changelogs have, nil if none tells.
// state says that there are records.
func (a *App) newest(ctx context.Context, sub *plan.Sub, num int32, ranges map[kafkaio.Partition]kafkaio.Range) (at map[string]keptInput, state bool, err error) {
	var last *kept
	var witnesses map[string]topicidentity.Record
	numbers := map[uint64]int64{}
	for _, st := range sub.Stores {
		log, hash := kafkaio.Partition{Topic: a.plan.Changelog(st.Name), Num: num}, task.HashName(st.Name)
		numbers[hash] = 0
		r, err := kafkaio.Last(ctx, a.cluster, log, a.topics.Load().Topics[log.Topic].ID, ranges[log])
		if err != nil {
			return nil, false, err
		}
		if r == nil {
			continue
		}
		state = true
		for _, h := range r.Headers {
			if k, ok := decodeKept(h.Value); ok && h.Key == keptHeader {
				numbers[hash] = k.number
				if last == nil || k.number > last.number {
					last, witnesses = k, witnessesIn(r.Headers)
				}
			}
		}
	}
	if last == nil {
		return nil, state, nil
	}
	at = last.now
	for _, hash := range last.stores {
		if n, ok := numbers[hash]; ok && n != last.number { // the process ended in the middle of the commit
			at = last.before
		}
	}
	for topic, in := range at {
		in.witness = witnesses[topic]
		at[topic] = in
	}
	return at, state, nil
}

// CommitNumber returns the number of the commit whose last record in a changelog has these headers, 0 for other records.
func CommitNumber(headers []plan.Header) int64 {
	for _, h := range headers {
		if k, ok := decodeKept(h.Value); ok && h.Key == keptHeader {
			return k.number
		}
	}
	return 0
}
