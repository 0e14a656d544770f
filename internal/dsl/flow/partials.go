// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// This file has the format of a partial aggregate in a repartition topic, and the part of a source that reads one. The
// format is specified in docs/reference/repartition.md, and combiner.go writes it.

// partialHeader is the name of the header that marks a partial aggregate.
const partialHeader = "mr.p"

// maxPartialRecords is far more records than a task processes between two commits.
const maxPartialRecords = 1<<31 - 1

// A Partial marks a [Record] whose Value is a partial aggregate: the aggregate of several input records. It is stored
// in the record's field Old. Only an operator that has [plan.Partials] receives such a record.
type Partial struct{ Records int }

func appendPartialHeader(dst []byte, records uint64, store string) []byte {
	return append(binary.AppendUvarint(dst, records), store...)
}

func parsePartialHeader(b []byte) (records int, store []byte, err error) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n == 0 || n > maxPartialRecords {
		return 0, nil, errors.New("the header " + partialHeader + " of a partial aggregate is corrupt")
	}
	return int(n), b[size:], nil
}

// findPartialHeader returns the index of the last header named partialHeader, or -1. Tracing and interceptors may have
// appended other headers after it.
func findPartialHeader(headers []processor.Header) int {
	for i, h := range slices.Backward(headers) {
		if h.Key == partialHeader {
			return i
		}
	}
	return -1
}

// lastRecordHeaders returns a copy of the headers that a partial aggregate has taken over from its last record.
func lastRecordHeaders(headers []processor.Header) []processor.Header {
	if i := findPartialHeader(headers); i > 0 {
		return plan.CloneHeaders(headers[:i])
	}
	return nil
}

// escaped keeps an ordinary record from being taken for a partial aggregate. If one of the record's headers happens to
// be named partialHeader, escaped appends an empty header of that name, which the source removes.
func escaped(headers []processor.Header) []processor.Header {
	if findPartialHeader(headers) < 0 {
		return headers
	}
	return append(slices.Clip(headers), processor.Header{Key: partialHeader})
}

// unescaped removes the header that the function escaped has added.
func unescaped(headers []processor.Header) []processor.Header {
	if i := findPartialHeader(headers); i >= 0 {
		return slices.Concat(headers[:i], headers[i+1:])
	}
	return headers
}

// isMarked reports whether r is a partial aggregate, or has escaped headers.
func (s *source) isMarked(r *plan.Raw) bool {
	return s.partials != nil && findPartialHeader(r.Headers) >= 0
}

// A partialReader passes the partial aggregates of a repartition topic to their aggregation, in one task.
type partialReader struct {
	graph   *plan.Graph
	targets map[string]*partialTarget // by store
	partial Partial
	next    Entry // for the partial aggregate that was decoded last
}

// A partialTarget is an aggregation that reads the topic.
type partialTarget struct {
	*plan.Partials
	entry     Entry
	aggregate any
}

func newPartialReader(g *plan.Graph, source *plan.Node, outs []any) *partialReader {
	p := &partialReader{graph: g, targets: map[string]*partialTarget{}}
	for i, n := range source.Children {
		if entry, direct := outs[i].(Entry); direct && n.Partials != nil { // a [plan.Delayed] queues only plain values
			p.targets[n.Stores[0].Name] = &partialTarget{n.Partials, entry, n.Partials.Values.Type.New()}
		}
	}
	return p
}

// decodePartial is [source.decode] for a partial aggregate, which may come from another version of the program.
func (s *source) decodePartial(r *plan.Raw, header []byte) error {
	p := s.partials
	records, store, err := parsePartialHeader(header)
	if err != nil {
		return err
	}
	to := p.targets[string(store)]
	if to == nil {
		s.record, p.next = Record{Old: &p.partial}, s.withoutTarget(string(store), records)
		return nil
	}
	if err := s.key(&s.decoded, r.Key); err != nil {
		return err
	}
	if err := to.Values.Decode(to.aggregate, r.Value); err != nil {
		return s.undecodable("partial aggregate", err)
	}
	p.partial.Records, p.next = records, to.entry
	s.record = Record{Key: s.decoded.key, Value: to.aggregate, Old: &p.partial, Timestamp: r.Timestamp}
	return nil
}

// withoutTarget returns the entry for a partial aggregate that no operator of this version of the program can merge.
func (s *source) withoutTarget(store string, records int) Entry {
	return func(Record) error {
		if !s.partials.graph.HasStore(store) { // the records belong to the removed store, like all before them
			s.env.DropMany(s.node, "combined for a store that was removed", records)
			return nil
		}
		// No error policy applies, because skipping would lose the records.
		return fmt.Errorf("another version of the program has combined records for store %q, which this version cannot merge: "+
			"run only that version until its input is stopped and its lag is zero", store)
	}
}
