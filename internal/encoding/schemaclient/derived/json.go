// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"encoding/json/v2"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// jsonFormat is JSON Schema. It writes objects unchanged.
type jsonFormat struct{}

var jsonTypes = map[Kind]string{Bool: "boolean", Long: "integer", Digits: "number", Text: "string", Object: "object", List: "array"}

func (jsonFormat) reduce(t Type) Type {
	if t.Kind == Long {
		return t
	}
	return t.general()
}

func (jsonFormat) collide(_, _ Type) bool { return false }

func (jsonFormat) print(name string, root *record) string {
	return fmt.Sprintf(`{"$schema":"http://json-schema.org/draft-07/schema#","title":"%s.%s",%s}`, namespace, name, objectKeywords(root))
}

// objectKeywords returns the JSON Schema keywords that describe r. They forbid additional properties, because only then
// is adding a property a backward-compatible change.
func objectKeywords(r *record) string {
	var properties []string
	for _, f := range r.fields {
		choices := []string{`{"type":"null"}`}
		for _, b := range f.branches {
			choice := fmt.Sprintf(`{"type":%q}`, jsonTypes[b.Kind])
			switch b.Kind {
			case Object:
				choice = "{" + objectKeywords(b.of) + "}"
			case List:
				choice = `{"type":"array","items":{` + objectKeywords(b.of) + "}}"
			case Verbatim:
				choice = "{}"
			default:
			}
			choices = append(choices, choice)
		}
		properties = append(properties, fmt.Sprintf(`%s:{"anyOf":[%s]}`, jsondoc.String(f.name), strings.Join(choices, ",")))
	}
	return `"type":"object","properties":{` + strings.Join(properties, ",") + `},"additionalProperties":false`
}

func (f jsonFormat) parse(text string) (string, *record) {
	given, root := jsondoc.Of([]byte(text)), &record{}
	name, ok := strings.CutPrefix(string(given.Get("title").Text()), namespace+".")
	if !ok {
		return "", nil
	}
	readProperties(root, given)
	var theirs, ours any
	if json.Unmarshal(given, &theirs) != nil || json.Unmarshal([]byte(f.print(name, root)), &ours) != nil || !reflect.DeepEqual(theirs, ours) {
		return "", nil
	}
	return name, root
}

func readProperties(r *record, schema jsondoc.Value) {
	for _, property := range schema.Get("properties").Fields(nil) {
		for _, choice := range property.Value.Get("anyOf").Elements() {
			name, t := string(choice.Get("type").Text()), Type{Kind: Verbatim}
			if name == "null" {
				continue
			}
			for kind := range jsonTypes {
				if jsonTypes[kind] == name {
					t.Kind = kind
				}
			}
			if b := r.add(r.field(string(property.Name)), t); t.Kind == List {
				readProperties(b.of, choice.Get("items"))
			} else if t.Kind == Object {
				readProperties(b.of, choice)
			}
		}
	}
}

func (jsonFormat) encode(dst []byte, r *row) []byte { return append(dst, r.text...) }
