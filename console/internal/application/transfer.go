// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor"
)

// A transfer is one request to export or import the rows of a store. docs/guide/export.md describes its lines.
type transfer struct {
	app          *processor.App
	engine       *engine.App
	sub          *plan.Sub
	def          *plan.Store
	global       bool
	codec        statestore.Readable
	keys, values serdecore.Text
	place        engine.Placement
	only         *int32 // the partition for which another instance has forwarded the request
}

// A Line is a row in an export or an import.
type Line struct {
	Key       jsontext.Value `json:"key"`
	Window    *Window        `json:"window,omitzero"`
	Value     jsontext.Value `json:"value"`
	Timestamp *int64         `json:"timestamp,omitzero"`
	// Partition is set if the row is not in the partition that its key hashes to.
	Partition *int32 `json:"partition,omitzero"`
	// Indexed is ignored, so that the rows of a query can be imported.
	Indexed jsontext.Value `json:"indexed,omitzero"`
}

// ownerTime is how long a transfer waits for a task that is starting or moving.
const ownerTime = 30 * time.Second

func (s *Stores) transfer(r *http.Request) (*transfer, error) {
	name := r.PathValue("store")
	if _, err := s.store(name); err != nil {
		return nil, err
	}
	t := &transfer{app: s.app, engine: instance.Of(s.app).Engine, place: engine.Placement{Partitions: 1, Known: true}}
	p := t.engine.Plan()
	for i, sub := range slices.Concat(p.Subs, p.Globals) {
		if at := slices.IndexFunc(sub.Stores, func(st *plan.Store) bool { return st.Name == name }); at >= 0 {
			t.sub, t.def, t.global = sub, sub.Stores[at], i >= len(p.Subs)
		}
	}
	t.codec = t.def.Empty().(statestore.Readable)
	if t.keys, t.values = t.codec.Texts(); t.def.Shown != nil {
		t.keys, t.values = t.def.Shown.Keys, t.def.Shown.Values
	}
	if t.global {
		return t, nil
	}
	if n, err := strconv.ParseUint(r.URL.Query().Get("partition"), 10, 31); err == nil && r.Header.Get(forwardedHeader) != "" {
		t.only = new(int32(n))
	}
	return t, t.retry(r.Context(), func() (err error) {
		t.place, err = t.engine.Placement(r.Context(), t.sub, t.def)
		return err
	})
}

func (t *transfer) task(partition int32) processor.TaskID {
	return processor.TaskID{Sub: t.sub.Name, Partition: partition}
}

// forwards reports whether a request must go to another instance after an error.
func (t *transfer) forwards(err error) bool {
	e, ok := errors.AsType[*engine.ElsewhereError](err)
	return ok && !e.Starting && !e.Restoring && !e.Unsure && t.only == nil && !t.global
}

// pathAt returns the path of a request that is forwarded for one partition.
func (t *transfer) pathAt(action string, partition int32) string {
	return fmt.Sprintf("/api/stores/%s/%s?partition=%d", url.PathEscape(t.def.Name), action, partition)
}

// retry repeats a call while its task is unavailable. Only the instance that a client has asked does so.
func (t *transfer) retry(ctx context.Context, call func() error) error {
	for end := time.Now().Add(ownerTime); ; {
		err := call()
		if err == nil || t.only != nil || !transferProblem(err).Retryable || time.Now().After(end) || backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

func transferProblem(err error) reply.Problem {
	if e, ok := errors.AsType[*ownerError](err); ok {
		return e.Problem
	}
	return problemOf(err)
}

// line converts a stored row.
func (t *transfer) line(partition int32, place, value []byte, timestamp int64) (Line, error) {
	key, start, end, err := t.codec.Split(place)
	if err != nil {
		return Line{}, err
	}
	l := Line{Timestamp: &timestamp}
	if t.def.Shown == nil {
		l.Value = t.values.ToExactJSON(value, t.codec.SameValue)
	} else { // such rows cannot be imported, and are shown as in a query
		key = key[len(t.def.Shown.Prefix):]
		if l.Value, err = t.values.ToJSON(value); err != nil {
			return l, err
		}
	}
	l.Key = t.keys.ToExactJSON(key, bytes.Equal)
	if t.codec.Kind() != statestore.KindKeyValue {
		l.Window = &Window{start, end}
	}
	if !t.place.Known || t.place.Hash.Of(key, t.place.Partitions) != partition {
		l.Partition = &partition
	}
	return l, nil
}

// parse converts and checks a line of an import, and returns the row's partition.
func (t *transfer) parse(text []byte) (row statestore.ImportedRow, partition int32, err error) {
	var l Line
	if err := json.Unmarshal(text, &l, json.RejectUnknownMembers(true)); err != nil {
		return row, 0, fmt.Errorf(`want one JSON object with "key" and "value": %w`, err)
	}
	switch {
	case l.Key == nil || l.Key.Kind() == 'n':
		return row, 0, errors.New(`"key" is missing`)
	case l.Value == nil:
		return row, 0, errors.New(`"value" is missing; null deletes the row`)
	}
	if row.Key, err = t.keys.FromJSON(l.Key); err != nil {
		return row, 0, fmt.Errorf("key: %w", err)
	}
	if row.Value, err = t.values.FromJSON(l.Value); err != nil {
		return row, 0, fmt.Errorf("value: %w", err)
	}
	if size := len(row.Key) + len(row.Value); size > t.place.RowBytes {
		return row, 0, fmt.Errorf("the row has %d bytes, and the changelog takes up to %d", size, t.place.RowBytes)
	}
	if err := t.parseTimes(&l, &row); err != nil {
		return row, 0, err
	}
	if err := t.codec.(statestore.Importer).CheckImport(&row); err != nil {
		return row, 0, err
	}
	partition, err = t.partitionOf(&l, row.Key)
	return row, partition, err
}

// maxAhead is how far in the future an imported window may begin, or a session end.
const maxAhead = time.Hour

func (t *transfer) parseTimes(l *Line, row *statestore.ImportedRow) error {
	kind := t.codec.Kind()
	switch {
	case kind == statestore.KindKeyValue && l.Window != nil:
		return errors.New(`the store has no windows: remove "window"`)
	case kind != statestore.KindKeyValue && l.Window == nil:
		return errors.New(`"window" is missing`)
	case l.Window != nil:
		if row.Start, row.End, row.Timestamp = l.Window.Start, l.Window.End, l.Window.Start; kind == statestore.KindSession {
			row.Timestamp = row.End
		}
		if row.Start < 0 || row.Timestamp > time.Now().Add(maxAhead).UnixMilli() {
			return errors.New("the window is before 1970, or more than an hour in the future: times are in ms")
		}
	}
	if l.Timestamp != nil {
		row.Timestamp = *l.Timestamp
	}
	return plan.CheckTime(row.Timestamp)
}

func (t *transfer) partitionOf(l *Line, key []byte) (int32, error) {
	switch {
	case t.only != nil:
		return *t.only, nil
	case l.Partition != nil && (*l.Partition < 0 || *l.Partition >= t.place.Partitions):
		return 0, fmt.Errorf("there is no partition %d: the store has %d", *l.Partition, t.place.Partitions)
	case l.Partition != nil:
		return *l.Partition, nil
	case !t.place.Known:
		return 0, errors.New(`"partition" is missing, and the partitioner of the store's input is not known`)
	}
	return t.place.Hash.Of(key, t.place.Partitions), nil
}
