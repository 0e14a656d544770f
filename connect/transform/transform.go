// SPDX-License-Identifier: Apache-2.0

// Package transform provides the transforms and predicates of Kafka Connect, with the same names and options, and
// Debezium's ExtractNewRecordState.
//
// They work on JSON keys and values, without a schema. They preserve the order of fields and the digits of numbers. A
// key or value that is not JSON is treated as a string, and a string that becomes a whole key or value is written
// without quotes.
//
// A connector's config selects transforms by name. docs/guide/connectors/transforms.md is the manual.
package transform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

const javaPackage = "org.apache.kafka.connect.transforms."

// Plugins returns all transforms and predicates.
func Plugins() connect.Plugins {
	all := slices.Concat(sided(side{}), sided(side{key: true}), connect.Plugins{
		{Name: "DropHeaders", Doc: "Removes headers.", Value: dropHeaders{}},
		{Name: "Filter", Doc: "Drops the records that its predicate matches.", Value: filter{}},
		{Name: "InsertHeader", Doc: "Adds a header.", Value: insertHeader{}},
		{Name: "RegexRouter", Doc: "Renames topics by a regular expression.", Value: regexRouter{}},
		{Name: "TimestampRouter", Doc: "Puts a record's time into the name of its topic.", Value: timestampRouter{}},
		{Name: "ValueToKey", Doc: "Builds the key from fields of the value.", Value: valueToKey{}},
		{Name: "HasHeaderKey", Doc: "Matches records that have a header.", Value: hasHeaderKey{}},
		{Name: "RecordIsTombstone", Doc: "Matches records whose value is null.", Value: recordIsTombstone{}},
		{Name: "TopicNameMatches", Doc: "Matches records by their topic.", Value: topicNameMatches{}},
	})
	for i, p := range all {
		if all[i].Aliases = []string{javaPackage + p.Name}; p.Kind() == connect.KindPredicate {
			all[i].Aliases = []string{javaPackage + "predicates." + p.Name}
		}
	}
	slices.SortFunc(all, func(a, b connect.Plugin) int { return strings.Compare(a.Name, b.Name) })
	return append(all, connect.Plugin{
		Name: "ExtractNewRecordState", Aliases: []string{"io.debezium.transforms.ExtractNewRecordState"},
		Doc: "Replaces a change event with its row.", Value: unwrap{},
	})
}

// sided returns the transforms that have both a $Key and a $Value variant. It returns the variants that s selects.
func sided(s side) connect.Plugins {
	all := connect.Plugins{
		{Name: "Cast", Doc: "Changes the type of the %s, or of fields of it.", Value: cast{side: s}},
		{Name: "ExtractField", Doc: "Replaces the %s with a field of it.", Value: extractField{side: s}},
		{Name: "Flatten", Doc: "Flattens the nested fields of the %s.", Value: flatten{side: s}},
		{Name: "HeaderFrom", Doc: "Moves or copies fields of the %s into headers.", Value: headerFrom{side: s}},
		{Name: "HoistField", Doc: "Wraps the %s in an object of one field.", Value: hoistField{side: s}},
		{Name: "InsertField", Doc: "Adds a constant, or the record's topic, partition, offset or time, to the %s.", Value: insertField{side: s}},
		{Name: "MaskField", Doc: "Blanks fields of the %s.", Value: maskField{side: s}},
		{Name: "ReplaceField", Doc: "Removes and renames fields of the %s.", Value: replaceField{side: s}},
		{Name: "TimestampConverter", Doc: "Converts a timestamp in the %s.", Value: timestampConverter{side: s}},
	}
	suffix := "$Value"
	if s.key {
		suffix = "$Key"
	}
	for i, p := range all {
		all[i].Name, all[i].Doc = p.Name+suffix, fmt.Sprintf(p.Doc, s.name())
	}
	return all
}

// A side selects the key or the value of records.
type side struct {
	key bool

	Defaults bool `connect:"replace.null.with.default" doc:"Has no effect: JSON has no defaults."`
}

func (s side) name() string {
	if s.key {
		return "key"
	}
	return "value"
}

func (s side) of(r *connect.Record) *[]byte {
	if s.key {
		return &r.Key
	}
	return &r.Value
}

// split returns the names as its first result if s selects the key, and otherwise as its second.
func (s side) split(names []string) (key, value []string) {
	if s.key {
		return names, nil
	}
	return nil, names
}

// step returns a Step that replaces the key or value with the result of the function change. A null is left unchanged.
func (s side) step(change func(*connect.Record, jsondoc.Value) (jsondoc.Value, error)) connect.Step {
	return func(r *connect.Record) (bool, error) {
		data := s.of(r)
		v := jsondoc.Of(*data)
		if v.Kind() == jsondoc.KindNull {
			return true, nil
		}
		v, err := change(r, v)
		if err != nil {
			return false, fmt.Errorf("%s: %w", s.name(), err)
		}
		*data = v.Data()
		return true, nil
	}
}

// objectStep is like step, for a key or value that must be an object.
func (s side) objectStep(change func(*connect.Record, jsondoc.Object) (jsondoc.Object, error)) connect.Step {
	var o jsondoc.Object
	return s.step(func(r *connect.Record, v jsondoc.Value) (_ jsondoc.Value, err error) {
		if err := needObject(v); err != nil {
			return nil, err
		}
		if o, err = change(r, v.Fields(o)); err != nil {
			return nil, err
		}
		return o.Value(), nil
	})
}

// needObject fails unless v is an object. The error does not quote v, which may hold data that a transform should mask.
func needObject(v jsondoc.Value) error {
	if v.Kind() != jsondoc.KindObject {
		return fmt.Errorf("it is %s, not a JSON object", v.Kind())
	}
	return nil
}

// pair splits an item of a list at its last colon.
func pair(option, item, form string) (first, second string, _ error) {
	first, second, _ = strings.CutLast(item, ":")
	if first, second = strings.TrimSpace(first), strings.TrimSpace(second); first == "" || second == "" {
		return "", "", fmt.Errorf("%s: %q is not of the form %s", option, item, form)
	}
	return first, second, nil
}
