// SPDX-License-Identifier: Apache-2.0

package jsontape

import (
	"encoding/json"
	"encoding/json/jsontext"
	"strings"
)

// Any decodes value i as encoding/json decodes into an any, with numbers as [json.Number]. The result shares no memory
// with the text.
func (t *Tape) Any(i int) any {
	switch t.Kind(i) {
	case jsontext.KindBeginObject:
		return t.Members(i, nil)
	case jsontext.KindBeginArray:
		elements := make([]any, 0, t.Len(i))
		for e := i + 1; e < t.Next(i); e = t.Next(e) {
			elements = append(elements, t.Any(e))
		}
		return elements
	case jsontext.KindString:
		return t.ownString(i)
	case jsontext.KindNumber:
		return json.Number(strings.Clone(t.Text(i)))
	case jsontext.KindNull:
		return nil
	default:
		return t.Kind(i) == jsontext.KindTrue
	}
}

// Members decodes the members of object i into a map, which may be nil. For duplicate names, the last value wins.
func (t *Tape) Members(i int, to map[string]any) map[string]any {
	if to == nil {
		to = make(map[string]any, t.Len(i))
	}
	for name := i + 1; name < t.Next(i); name = t.Next(name + 1) {
		to[t.ownString(name)] = t.Any(name + 1)
	}
	return to
}
