// SPDX-License-Identifier: Apache-2.0

// Package mapping transforms records with expressions in CEL, the Common Expression Language.
//
// It departs from standard CEL to suit JSON: numbers of all types mix (operators.go), a number that is only copied
// keeps its digits (decode.go), and maps keep the order of their fields (object.go).
//
// For a database change event, expressions see the changed row (event.go). A filter rewrites such events so that a
// consumer's copy of the table holds exactly the matching rows (filter.go). The columns of the result are derived from
// the expression (columns.go).
//
// docs/guide/pipelines.md is the manual.
package mapping

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
)

// A Mapping is a connector transform with one expression for each part of a record. Each expression sees the original
// record. A part without an expression stays unchanged.
//
// A tombstone stays a tombstone: Value is not evaluated for it, and any other expression that fails on it is skipped.
type Mapping struct {
	Filter  string `connect:"filter" doc:"A condition in CEL. Records for which it is false are dropped."`
	Value   string `connect:"value" doc:"The new value, in CEL."`
	Key     string `connect:"key" doc:"The new key, in CEL."`
	Headers string `connect:"headers" doc:"The new headers, a map in CEL."`
	Topic   string `connect:"topic" doc:"The new topic, a string in CEL."`
}

// Plugins returns the mapping as a transform for connectors' configs.
func Plugins() connect.Plugins {
	return connect.Plugins{{Name: "Mapping", Aliases: []string{"cel"}, Doc: "Filters and rewrites records by expressions in CEL.", Value: Mapping{}}}
}

// A rule is an expression and the function that stores its result.
type rule struct {
	name, text string
	want       *cel.Type
	put        func(out *result, v ref.Val) error
	*expression
}

type result struct {
	connect.Record
	dropped bool
}

// Step implements [connect.Transform].
func (m Mapping) Step() (connect.Step, error) {
	s, err := m.compile()
	if err != nil {
		return nil, err
	}
	return s.apply, nil
}

// Conceals implements [connect.Concealer].
func (m Mapping) Conceals() (key, value []string) {
	s, err := m.compile()
	if err != nil {
		return nil, nil // the method Step reports the error
	}
	for _, r := range s.rules {
		if r.name == "value" {
			value = concealed(r.root())
		}
	}
	return nil, value
}

func (m Mapping) compile() (*scope, error) {
	s := &scope{digits: digits{}}
	env, err := newEnv(s.digits)
	if err != nil {
		return nil, err
	}
	for _, r := range []rule{
		{name: "filter", text: m.Filter, want: cel.BoolType, put: putFilter},
		{name: "value", text: m.Value, want: cel.DynType, put: func(out *result, v ref.Val) (err error) { out.Value, err = s.digits.data(v); return err }},
		{name: "key", text: m.Key, want: cel.DynType, put: func(out *result, v ref.Val) (err error) { out.Key, err = s.digits.data(v); return err }},
		{name: "headers", text: m.Headers, want: cel.MapType(cel.DynType, cel.DynType), put: s.putHeaders},
		{name: "topic", text: m.Topic, want: cel.StringType, put: putTopic},
	} {
		if strings.TrimSpace(r.text) == "" {
			continue
		}
		if r.expression, err = compile(env, s.digits, r.text, r.want); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		s.rules = append(s.rules, r)
	}
	return s, nil
}

// A scope runs the rules of one connector task.
type scope struct {
	rules  []rule
	digits digits
	plans  envelope.Plans[*tablePlan]
	record
}

// A record holds the CEL variables of the current record. Each variable is decoded when an expression first uses it.
type record struct {
	in                         connect.Record
	out                        result
	value, event, key, headers ref.Val
}

func (s *scope) apply(r *connect.Record) (keep bool, err error) {
	clear(s.digits)
	s.record = record{in: *r, out: result{Record: *r}}
	if e := envelope.Parse(r.Value); e != nil {
		err = s.applyToEvent(e)
	} else {
		err = s.applyToPlain()
	}
	if err != nil || s.out.dropped {
		return false, err
	}
	*r = s.out.Record
	return true, nil
}

func (s *scope) applyToPlain() error {
	tombstone, left, update := s.in.Value == nil, false, s.unwrappedUpdate()
	for i := 0; i < len(s.rules) && !s.out.dropped; i++ {
		var err error
		switch r := &s.rules[i]; {
		case r.name == "value" && (tombstone || left):
		case r.name == "filter" && update != nil:
			var v verdict
			if v, err = s.filterUnwrapped(r, update); v == leaves {
				s.out.Value, left = nil, true
			}
			s.out.dropped = v == dropped
		default:
			var v ref.Val
			if v, _, err = r.program.Eval(s); err == nil {
				err = r.put(&s.out, v)
			} else if tombstone {
				err = nil
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.rules[i].name, s.explain(err))
		}
	}
	return nil
}

// unwrappedUpdate returns the original change event of an update, if an earlier transform has reduced the record to the
// new row. It returns nil for a record without a key, because a filter could not turn that record into a tombstone.
func (s *scope) unwrappedUpdate() *envelope.Event {
	if e := envelope.Parse(s.in.Event); e != nil && e.Op == change.Update && s.in.Key != nil && s.in.Value != nil {
		return e
	}
	return nil
}

func (s *scope) run(r *rule) error {
	v, _, err := r.program.Eval(s)
	if err != nil {
		return err
	}
	return r.put(&s.out, v)
}

// test evaluates a filter.
func (s *scope) test(r *rule) (bool, error) {
	var out result
	v, _, err := r.program.Eval(s)
	if err == nil {
		err = putFilter(&out, v)
	}
	return err == nil && !out.dropped, err
}

// explain adds the likely cause to CEL's error about a missing field. It does not quote the record's value, which may
// contain a secret.
func (s *scope) explain(err error) error {
	if !strings.Contains(err.Error(), "no such key") {
		return err
	}
	switch v := s.value.(type) {
	case types.String, types.Bytes:
		return fmt.Errorf("%w (the value is not a JSON object)", err)
	case *object:
		return fmt.Errorf("%w (the value has %.200s; value.?name may be absent)", err, v.names())
	}
	return err
}

// ResolveName implements [cel.Activation].
func (s *scope) ResolveName(name string) (any, bool) {
	switch name {
	case "value":
		if s.value == nil {
			s.value = s.digits.decodeData(s.in.Value)
		}
		return s.value, true
	case "event":
		if s.event == nil {
			s.event = s.decodeEvent()
		}
		return s.event, true
	case "key":
		if s.key == nil {
			s.key = s.digits.decodeData(s.in.Key)
		}
		return s.key, true
	case "headers":
		if s.headers == nil {
			s.headers = decodeHeaders(s.in.Headers)
		}
		return s.headers, true
	case "text":
		return types.String(strings.ToValidUTF8(string(s.in.Value), "\uFFFD")), true
	case "topic":
		return types.String(s.in.Topic), true
	case "timestamp":
		if s.out.Timestamp == 0 { // a source left it unset, which means now
			s.out.Timestamp = time.Now().UnixMilli()
		}
		return types.Timestamp{Time: time.UnixMilli(s.out.Timestamp).UTC()}, true
	}
	return nil, false
}

func (s *scope) decodeEvent() ref.Val {
	for _, data := range [][]byte{s.in.Value, s.in.Event} {
		if envelope.Parse(data) != nil {
			return s.digits.decodeData(data)
		}
	}
	return types.NewErr("the record is not a change event")
}

// Parent implements [cel.Activation].
func (*scope) Parent() cel.Activation { return nil }

func putFilter(out *result, v ref.Val) error {
	keep, ok := v.(types.Bool)
	if !ok {
		return fmt.Errorf("the result is %s, not true or false", typeOf(v))
	}
	out.dropped = !bool(keep)
	return nil
}

func putTopic(out *result, v ref.Val) error {
	name, ok := v.(types.String)
	switch {
	case !ok:
		return fmt.Errorf("the result is %s, not a string", typeOf(v))
	case name == "":
		return errors.New("the result is empty")
	}
	out.Topic = string(name)
	return nil
}

func (s *scope) putHeaders(out *result, v ref.Val) error {
	o, ok := asObject(v)
	if !ok {
		return fmt.Errorf("the result is %s, not a map", typeOf(v))
	}
	out.Headers = make(connect.Headers, len(o.fields))
	for i := range o.fields {
		value, err := s.digits.data(o.at(i))
		if err != nil {
			return err
		}
		out.Headers[i] = connect.Header{Key: o.fields[i].text(), Value: value}
	}
	return nil
}
