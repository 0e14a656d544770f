// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

type extractField struct {
	Field string `connect:"field,required" doc:"The field. If it is absent, the result is null."`
	syntax
	side
}

func (t extractField) Step() (connect.Step, error) {
	paths, err := t.paths("field", t.Field)
	var o jsondoc.Object
	return t.step(func(_ *connect.Record, v jsondoc.Value) (jsondoc.Value, error) {
		if err := needObject(v); err != nil {
			return nil, err
		}
		o = v.Fields(o)
		return paths[0].get(o)
	}), err
}

type hoistField struct {
	Field string `connect:"field,required" doc:"The name of the field."`
	side
}

func (t hoistField) Step() (connect.Step, error) {
	name := []byte(t.Field)
	return func(r *connect.Record) (bool, error) {
		*t.of(r) = jsondoc.Object{{Name: name, Value: jsondoc.Of(*t.of(r))}}.Value()
		return true, nil
	}, nil
}

type valueToKey struct {
	Fields []string `connect:"fields,required" doc:"The fields of the value that the key gets."`
	syntax
	side
}

func (t valueToKey) Step() (connect.Step, error) {
	paths, err := t.paths("fields", t.Fields...)
	key := make(jsondoc.Object, len(paths))
	for i := range key {
		key[i].Name = []byte(t.Fields[i])
	}
	var o jsondoc.Object
	return t.step(func(r *connect.Record, v jsondoc.Value) (jsondoc.Value, error) {
		err := needObject(v)
		o = v.Fields(o)
		for i := 0; i < len(paths) && err == nil; i++ {
			key[i].Value, err = paths[i].get(o)
		}
		if err == nil {
			r.Key = key.Value()
		}
		return v, err
	}), err
}

type replaceField struct {
	Include []string `connect:"include" alias:"whitelist" doc:"The fields to keep. By default, all are kept."`
	Exclude []string `connect:"exclude" alias:"blacklist" doc:"The fields to remove."`
	Renames []string `connect:"renames" doc:"Pairs old:new."`
	side
}

func (t replaceField) Step() (connect.Step, error) {
	all := replacement{t.Include, t.Exclude, map[string][]byte{}}
	for _, item := range t.Renames {
		from, to, err := pair("renames", item, "old:new")
		if err != nil {
			return nil, err
		}
		all.renames[from] = []byte(to)
	}
	excluded, _ := syntax{}.paths("exclude", t.Exclude...) // parsing can fail only with syntax V2
	return t.rowStep(func(_ *connect.Record, o jsondoc.Object) (jsondoc.Object, error) {
		if len(t.Include) == 0 {
			if err := checkMisses(o, excluded); err != nil {
				return nil, err
			}
		}
		return all.apply(o)
	}, all.plan), nil
}

// Conceals implements [connect.Concealer].
func (t replaceField) Conceals() (key, value []string) { return t.split(t.Exclude) }

// A replacement holds the parsed options of replaceField.
type replacement struct {
	include, exclude []string
	renames          map[string][]byte
}

func (r replacement) removes(name []byte) bool {
	return has(r.exclude, name) || len(r.include) > 0 && !has(r.include, name)
}

func (r replacement) apply(o jsondoc.Object) (jsondoc.Object, error) {
	o = slices.DeleteFunc(o, func(f jsondoc.Field) bool { return r.removes(f.Name) })
	for i, f := range o {
		if to, ok := r.renames[string(f.Name)]; ok {
			o[i].Name = to
		}
	}
	for _, to := range r.renames {
		if count(o, to) > 1 {
			return nil, fmt.Errorf("two fields would have the name %q: exclude one", to)
		}
	}
	return o, nil
}

// plan decides how to edit the change events of a table. Each field name in the options refers either to a column of
// the row or to a field of the event itself.
func (r replacement) plan(e *envelope.Event, t envelope.Table) (plan eventPlan, err error) {
	row, outside := replacement{renames: map[string][]byte{}}, replacement{renames: map[string][]byte{}}
	place := func(name string) (*replacement, string) {
		p, failed := locate(path{name}, e, t)
		if err = cmp.Or(err, failed); p == nil {
			plan.envelope = func(o jsondoc.Object) (jsondoc.Object, error) { return outside.apply(o) }
			return &outside, name
		}
		return &row, p[0]
	}
	for _, name := range r.include {
		in, name := place(name)
		in.include = append(in.include, name)
	}
	for _, name := range r.exclude {
		in, name := place(name)
		in.exclude = append(in.exclude, name)
	}
	for _, from := range slices.Sorted(maps.Keys(r.renames)) {
		in, name := place(from)
		in.renames[name] = r.renames[from]
	}
	var columns []change.Column
	for _, c := range t.Columns {
		if row.removes([]byte(c.Name)) {
			if c.Key {
				err = cmp.Or(err, keyError(c.Name))
			}
			continue
		}
		if to, ok := row.renames[c.Name]; ok {
			if c.Name = string(to); c.Key {
				plan.key = append(plan.key, c.Name)
			}
		}
		columns = append(columns, c)
	}
	plan.row, plan.columns = row.apply, envelope.Encode(columns)
	return plan, err
}

func has(names []string, name []byte) bool {
	return slices.ContainsFunc(names, func(n string) bool { return n == string(name) })
}

func count(o jsondoc.Object, name []byte) (n int) {
	for _, f := range o {
		if string(f.Name) == string(name) {
			n++
		}
	}
	return n
}

type insertField struct {
	Topic     string `connect:"topic.field" doc:"The field for the record's topic."`
	Partition string `connect:"partition.field" doc:"The field for its partition, in a sink."`
	Offset    string `connect:"offset.field" doc:"The field for its offset, in a sink."`
	Timestamp string `connect:"timestamp.field" doc:"The field for its time, in ms since the Unix epoch."`
	Static    string `connect:"static.field" doc:"The field for static.value."`
	Value     string `connect:"static.value" doc:"A constant string."`
	side
}

func (t insertField) Step() (connect.Step, error) {
	number := func(n int64) jsondoc.Value { return strconv.AppendInt(nil, n, 10) }
	static := jsondoc.String(t.Value)
	type insertion struct {
		name  string
		value func(*connect.Record) jsondoc.Value
	}
	all := slices.DeleteFunc([]insertion{
		{t.Topic, func(r *connect.Record) jsondoc.Value { return jsondoc.String(r.Topic) }},
		{t.Partition, func(r *connect.Record) jsondoc.Value { return number(int64(r.Partition)) }},
		{t.Offset, func(r *connect.Record) jsondoc.Value { return number(r.Offset) }},
		{t.Timestamp, func(r *connect.Record) jsondoc.Value { return number(timestampOf(r)) }},
		{t.Static, func(*connect.Record) jsondoc.Value { return static }},
	}, func(in insertion) bool { return in.name == "" })
	switch {
	case len(all) == 0:
		return nil, errors.New("name a field to insert, such as timestamp.field")
	case (t.Static == "") != (t.Value == ""):
		return nil, errors.New("static.field and static.value need each other")
	}
	for i, in := range all {
		// In Kafka Connect, a final "!" or "?" marks the field as required or optional. It is not part of the name.
		if strings.ContainsAny(in.name[len(in.name)-1:], "!?") {
			all[i].name = in.name[:len(in.name)-1]
		}
	}
	return t.objectStep(func(r *connect.Record, o jsondoc.Object) (jsondoc.Object, error) {
		for _, in := range all {
			o = o.Set(in.name, in.value(r))
		}
		return o, nil
	}), nil
}

// timestampOf returns a record's timestamp. If a source has left the timestamp unset, timestampOf first sets it to the
// current time.
func timestampOf(r *connect.Record) int64 {
	if r.Timestamp == 0 {
		r.Timestamp = time.Now().UnixMilli()
	}
	return r.Timestamp
}

type flatten struct {
	Delimiter string `connect:"delimiter" default:"." doc:"The text between the names of a path."`
	side
}

// maxDepth limits the nesting of objects, as Java's Jackson parser does. The limit bounds the cost, because the JSON
// text is scanned again at each level.
const maxDepth = 1000

func (t flatten) Step() (connect.Step, error) {
	seen := map[string]bool{}
	return t.objectStep(func(_ *connect.Record, o jsondoc.Object) (jsondoc.Object, error) {
		flat, err := t.lift(make(jsondoc.Object, 0, 2*len(o)), nil, o, 1)
		clear(seen)
		for _, f := range flat {
			if seen[string(f.Name)] {
				return nil, fmt.Errorf("two fields would have the name %q: choose another delimiter", f.Name)
			}
			seen[string(f.Name)] = true
		}
		return flat, err
	}), nil
}

func (t flatten) lift(flat jsondoc.Object, prefix []byte, o jsondoc.Object, depth int) (_ jsondoc.Object, err error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("objects nest deeper than %d", maxDepth)
	}
	for _, f := range o {
		if depth > 1 {
			f.Name = slices.Concat(prefix, []byte(t.Delimiter), f.Name)
		}
		if f.Value.Kind() != jsondoc.KindObject {
			flat = append(flat, f)
		} else if flat, err = t.lift(flat, f.Name, f.Value.Fields(nil), depth+1); err != nil {
			return nil, err
		}
	}
	return flat, nil
}
