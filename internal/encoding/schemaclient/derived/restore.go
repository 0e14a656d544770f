// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// Restore returns the JSON object that was originally written. The argument decoded is the result of converting the
// encoded object to JSON with the generic reader for Avro or Protobuf.
func (s *Schema) Restore(decoded jsondoc.Value) (jsondoc.Value, error) {
	if s.language == sr.TypeJSON {
		return decoded, nil
	}
	return s.restoreObject(s.root, decoded.Fields(nil))
}

func (s *Schema) restoreObject(r *record, decoded jsondoc.Object) (jsondoc.Value, error) {
	values := make(map[string]jsondoc.Value, len(decoded))
	for _, m := range decoded {
		values[string(m.Name)] = m.Value
	}
	absent := map[string]bool{}
	for _, name := range values[absentField].Elements() {
		absent[string(name.Text())] = true
	}
	object := make(jsondoc.Object, 0, len(r.fields))
	for _, f := range r.fields {
		if absent[f.name] {
			continue
		}
		v := values[f.identifier]
		for i := 1; s.language == sr.TypeProtobuf && (v == nil || string(v) == "[]") && i < len(f.branches); i++ {
			v = values[f.branches[i].protobufName()]
		}
		v, err := s.restoreValue(f, v)
		if err != nil {
			return nil, fmt.Errorf("%.60s: %w", f.name, err)
		}
		object = append(object, jsondoc.Field{Name: []byte(f.name), Value: v})
	}
	return object.Value(), nil
}

func (s *Schema) restoreValue(f *field, v jsondoc.Value) (_ jsondoc.Value, err error) {
	switch v.Kind() {
	case jsondoc.KindArray:
		elements := v.Elements()
		if len(elements) == 0 { // Protobuf's null
			return nil, nil
		}
		for i := 0; i < len(elements) && err == nil; i++ {
			elements[i], err = s.restoreObject(f.branch(Type{Kind: List}).of, elements[i].Fields(nil))
		}
		return jsondoc.Array(elements), err
	case jsondoc.KindObject:
		members := v.Fields(nil)
		if members.Get(absentField) != nil {
			return s.restoreObject(f.branch(Type{Kind: Object}).of, members)
		}
		if text, ok := jsondoc.Parse(members.Get(wrapped).Text()); ok {
			return text, nil
		}
		return nil, errors.New("its text is not JSON")
	default:
		return v, nil
	}
}
