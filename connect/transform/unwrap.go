// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// unwrap implements Debezium's transform ExtractNewRecordState, which replaces a change event with its row.
type unwrap struct {
	Mode          string   `connect:"delete.tombstone.handling.mode" oneof:"tombstone,drop,rewrite,rewrite-with-tombstone,delete-to-tombstone" doc:"What becomes of a deletion and its tombstone; tombstone by default."`
	Deletes       string   `connect:"delete.handling.mode" oneof:"drop,rewrite,none" doc:"The older option for deletions."`
	DropTombstone string   `connect:"drop.tombstones" oneof:"true,false" doc:"The older option for tombstones."`
	Fields        []string `connect:"add.fields" doc:"Fields of the event to add to the row, such as op, table or source.ts_ms; field:name renames one."`
	FieldPrefix   string   `connect:"add.fields.prefix" default:"__" doc:"The prefix of their names."`
	Headers       []string `connect:"add.headers" doc:"Fields of the event to add as headers."`
	HeaderPrefix  string   `connect:"add.headers.prefix" default:"__" doc:"The prefix of their names."`
	Route         string   `connect:"route.by.field" doc:"The field of the row that names the new topic."`
	side
}

// A deletion says how to handle the two records that a source sends for a deleted row: the delete event and the
// tombstone.
type deletion struct {
	// event is "drop" to drop the event, "rewrite" to send the deleted row with a field "__deleted", or "none" to
	// replace the event with a tombstone.
	event         string
	keepTombstone bool
}

var deletions = map[string]deletion{
	"drop": {"drop", false}, "rewrite": {"rewrite", false}, "rewrite-with-tombstone": {"rewrite", true},
	"tombstone": {"none", false}, "delete-to-tombstone": {"none", false},
}

// An addition is a field of the change event that is copied into the row or into a header, under the given name.
type addition struct {
	name  string
	paths []path // the first path that exists in the event is used
}

func additions(items []string, prefix string) []addition {
	all := make([]addition, len(items))
	for i, item := range items {
		field, name, _ := strings.Cut(item, ":")
		field = strings.TrimSpace(field)
		all[i] = addition{prefix + cmp.Or(strings.TrimSpace(name), strings.ReplaceAll(field, ".", "_")), []path{strings.Split(field, ".")}}
		if !strings.Contains(field, ".") {
			all[i].paths = append(all[i].paths, path{"source", field}, path{"transaction", field})
		}
	}
	return all
}

func (a addition) of(event jsondoc.Object) jsondoc.Value {
	for _, p := range a.paths {
		if v, _ := p.get(event); v != nil { // a path through a non-object counts as absent
			return v
		}
	}
	return nil
}

// An unwrapper holds the state of unwrap's Step.
type unwrapper struct {
	deletion
	fields, headers []addition
	route           string
	event, row      jsondoc.Object
}

func (t unwrap) Step() (connect.Step, error) {
	u := &unwrapper{
		deletion: deletions[cmp.Or(t.Mode, "tombstone")], route: t.Route,
		fields: additions(t.Fields, t.FieldPrefix), headers: additions(t.Headers, t.HeaderPrefix),
	}
	if t.Deletes != "" || t.DropTombstone != "" {
		if t.Mode != "" {
			return nil, errors.New("delete.tombstone.handling.mode replaces delete.handling.mode and drop.tombstones: remove those")
		}
		u.deletion = deletion{cmp.Or(t.Deletes, "drop"), t.DropTombstone == "false"}
	}
	return u.step, nil
}

// step replaces a change event with its row. A record whose value is not a change event passes through unchanged,
// unless it is a tombstone.
func (u *unwrapper) step(r *connect.Record) (bool, error) {
	if r.Value == nil {
		return u.keepTombstone, nil
	}
	v, _ := jsondoc.Parse(r.Value)
	u.event = v.Fields(u.event)
	if u.event.Get("op") == nil || u.event.Get("source").Kind() != jsondoc.KindObject {
		return true, nil
	}
	row, deleted := u.event.Get("after"), false
	switch op := change.Op(u.event.Get("op").Text()); {
	case op == change.Delete && u.deletion.event != "drop":
		row, deleted = u.event.Get("before"), true
	case op != change.Read && op != change.Create && op != change.Update:
		return false, nil
	case row.Kind() != jsondoc.KindObject:
		return false, fmt.Errorf("value: after is %s, not a row", row.Kind())
	}
	u.row = row.Fields(u.row)
	if topic := u.row.Get(u.route).Data(); u.route != "" && len(topic) > 0 {
		r.Topic = string(topic)
	}
	r.Headers = slices.Grow(slices.Clip(r.Headers), len(u.headers))
	for _, a := range u.headers {
		r.Headers = append(r.Headers, connect.Header{Key: a.name, Value: a.of(u.event).Data()})
	}
	if u.deletion.event == "none" || u.keepTombstone {
		r.Event = r.Value
	}
	r.Value = u.value(deleted)
	return true, nil
}

func (u *unwrapper) value(deleted bool) []byte {
	if deleted && u.deletion.event == "none" {
		return nil
	}
	if u.deletion.event == "rewrite" {
		u.row = u.row.Set("__deleted", jsondoc.String(strconv.FormatBool(deleted)))
	}
	for _, a := range u.fields {
		u.row = u.row.Set(a.name, a.of(u.event))
	}
	return u.row.Value()
}
