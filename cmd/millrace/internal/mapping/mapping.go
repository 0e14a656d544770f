// SPDX-License-Identifier: Apache-2.0

// Package mapping changes records by expressions in CEL, the Common Expression Language.
//
// It departs from standard CEL where JSON asks for that: numbers of all types mix (operators.go), a number that is only
// copied keeps its digits (decode.go), and maps keep the order of their fields (object.go).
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
)

// A Mapping is a transform. Each expression sees the record as it came in; a part without one stays as it is.
//
// A tombstone stays a tombstone: Value is not evaluated for it, and another expression that fails on it is left out.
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

// A rule is an expression with the place for its result.
type rule struct {
	name, text string
	want       *cel.Type
	put        func(out *result, v ref.Val) error
	program    cel.Program
}

type result struct {
	connect.Record
	dropped bool
}

// Step implements [connect.Transform].
func (m Mapping) Step() (connect.Step, error) {
	s := &scope{digits: digits{}}
	env, err := newEnv(s.digits)
	if err != nil {
		return nil, err
	}
	var rules []rule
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
		if r.program, err = compile(env, r.text, r.want); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		rules = append(rules, r)
	}
	return func(r *connect.Record) (bool, error) { return s.apply(rules, r) }, nil
}

// A scope holds the variables of one record. Each is decoded when an expression first names it.
type scope struct {
	in                  connect.Record
	out                 result
	value, key, headers ref.Val
	digits              digits
}

func (s *scope) apply(rules []rule, r *connect.Record) (bool, error) {
	clear(s.digits)
	*s = scope{in: *r, out: result{Record: *r}, digits: s.digits}
	tombstone := r.Value == nil
	for i := range rules {
		rule := &rules[i]
		if tombstone && rule.name == "value" {
			continue
		}
		v, _, err := rule.program.Eval(s)
		if err == nil {
			err = rule.put(&s.out, v)
		} else if tombstone {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("%s: %w", rule.name, s.explain(err))
		}
		if s.out.dropped {
			return false, nil
		}
	}
	*r = s.out.Record
	return true, nil
}

// explain adds the likely cause to CEL's error about a missing field.
func (s *scope) explain(err error) error {
	if !strings.Contains(err.Error(), "no such key") {
		return err
	}
	switch v := s.value.(type) {
	case types.String, types.Bytes:
		return fmt.Errorf("%w (the value is not a JSON object: %.60q)", err, s.in.Value)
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
		if s.out.Timestamp == 0 { // a source leaves it to the clock
			s.out.Timestamp = time.Now().UnixMilli()
		}
		return types.Timestamp{Time: time.UnixMilli(s.out.Timestamp).UTC()}, true
	}
	return nil, false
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
