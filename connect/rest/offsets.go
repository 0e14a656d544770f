// SPDX-License-Identifier: Apache-2.0

package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/dsl/topicdef"
)

// offsets holds a connector's offsets in the format of KIP-875.
type offsets[P, O any] struct {
	Offsets []offset[P, O] `json:"offsets"`
}

type offset[P, O any] struct {
	Partition P `json:"partition"`
	Offset    O `json:"offset"`
}

type sinkPartition struct {
	Topic  string `json:"kafka_topic"`
	Number *int32 `json:"kafka_partition"`
}

type sinkOffset struct {
	Next *int64 `json:"kafka_offset"`
}

type message struct {
	Text string `json:"message"`
}

func (a *api) offsets(r *http.Request) (int, any, error) {
	o, err := a.w.Offsets(r.Context(), r.PathValue("name"))
	all := offsets[any, any]{[]offset[any, any]{}}
	for _, part := range slices.Sorted(maps.Keys(o.Source)) {
		all.Offsets = append(all.Offsets, offset[any, any]{json.RawMessage(part), json.RawMessage(o.Source[part])})
	}
	for _, p := range slices.SortedFunc(maps.Keys(o.Sink), func(a, b connect.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	}) {
		all.Offsets = append(all.Offsets, offset[any, any]{sinkPartition{p.Topic, &p.Number}, sinkOffset{new(o.Sink[p])}})
	}
	return http.StatusOK, all, err
}

func (a *api) resetOffsets(r *http.Request) (int, any, error) {
	return http.StatusOK, message{"The offsets for this connector have been reset successfully"}, a.w.ResetOffsets(r.Context(), r.PathValue("name"))
}

func (a *api) alterOffsets(r *http.Request) (int, any, error) {
	s, err := a.w.Status(r.Context(), r.PathValue("name"))
	var o connect.Offsets
	switch {
	case err != nil:
	case s.Kind == connect.KindSink:
		o.Sink, err = sinkChanges(r)
	default:
		o.Source, err = sourceChanges(r)
	}
	if err == nil && len(o.Sink)+len(o.Source) == 0 {
		err = httpError(http.StatusBadRequest, `The request needs "offsets", each with "partition" and "offset"`)
	}
	if err == nil {
		err = a.w.AlterOffsets(r.Context(), s.Name, o)
	}
	return http.StatusOK, message{"The offsets for this connector have been altered successfully"}, err
}

func sinkChanges(r *http.Request) (map[connect.Partition]int64, error) {
	var body offsets[sinkPartition, *sinkOffset]
	if err := decode(r, &body); err != nil {
		return nil, err
	}
	changes := map[connect.Partition]int64{}
	for _, o := range body.Offsets {
		next := int64(-1)
		switch p := o.Partition; {
		case topicdef.CheckName(p.Topic) != nil || p.Number == nil || *p.Number < 0:
			return nil, httpError(http.StatusBadRequest, `A sink's partition needs "kafka_topic" and "kafka_partition"`)
		case o.Offset != nil && (o.Offset.Next == nil || *o.Offset.Next < 0):
			return nil, httpError(http.StatusBadRequest, `A sink's offset is null, or has a "kafka_offset" of 0 or more`)
		case o.Offset != nil:
			next = *o.Offset.Next
		}
		changes[connect.Partition{Topic: o.Partition.Topic, Number: *o.Partition.Number}] = next
	}
	return changes, nil
}

func sourceChanges(r *http.Request) (map[connect.Part][]byte, error) {
	var body offsets[json.RawMessage, json.RawMessage]
	if err := decode(r, &body); err != nil {
		return nil, err
	}
	changes := map[connect.Part][]byte{}
	for _, o := range body.Offsets {
		part, badPart := canonical(o.Partition)
		position, badPosition := canonical(o.Offset)
		if part == nil || errors.Join(badPart, badPosition) != nil {
			return nil, httpError(http.StatusBadRequest, `A source's "partition" is an object, and its "offset" an object or null`)
		}
		changes[connect.Part(part)] = position
	}
	return changes, nil
}

// canonical returns a JSON object with sorted keys and without spaces, or nil for null.
func canonical(text json.RawMessage) ([]byte, error) {
	var object map[string]any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&object); err != nil || object == nil {
		return nil, err
	}
	return json.Marshal(object)
}
