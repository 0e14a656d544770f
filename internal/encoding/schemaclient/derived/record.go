// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A record is the schema of an object.
type record struct {
	fields []*field
	byName map[string]int // the index in fields
	// branches holds the branches of all fields, in the order in which they were added. Protobuf field numbers follow
	// this order.
	branches []*branch
}

// A field may be null or absent, or have a value of one of its branches.
type field struct {
	name       string
	identifier string
	branches   []*branch
}

// A branch is one type of a field.
type branch struct {
	Type
	field  *field
	number int     // from 1, within the record
	of     *record // of an Object or a List
}

// absentField is the name of the first field of each record in Avro and Protobuf. Its value lists the fields that the
// JSON object lacked.
const absentField = "__absent"

// field returns the field with the given name, adding it if it is new.
func (r *record) field(name string) *field {
	i, ok := r.byName[name]
	if !ok {
		if r.byName == nil {
			r.byName = map[string]int{}
		}
		i, r.byName[name] = len(r.fields), len(r.fields)
		r.fields = append(r.fields, &field{name: name, identifier: identifier(name)})
	}
	return r.fields[i]
}

func (r *record) add(f *field, t Type) *branch {
	b := &branch{Type: t, field: f, number: len(r.branches) + 1}
	if t.Kind == Object || t.Kind == List {
		b.of = &record{}
	}
	f.branches, r.branches = append(f.branches, b), append(r.branches, b)
	return b
}

func (f *field) branch(t Type) *branch {
	if i := slices.IndexFunc(f.branches, func(b *branch) bool { return b.Type == t }); i >= 0 {
		return f.branches[i]
	}
	return nil
}

var escaped = regexp.MustCompile(`_x([0-9A-F]{0,6})_`)

// identifier converts a name to a valid Avro and Protobuf identifier: "a-b" becomes "a_x2D_b". Different names give
// different results, and the result is never absentField.
func identifier(name string) string {
	var id strings.Builder
	for i, c := range name {
		plain := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || i > 0 && '0' <= c && c <= '9'
		if c == '_' {
			plain = name[i:] != absentField && !beginsEscape.MatchString(name[i:])
		}
		if plain {
			id.WriteRune(c)
		} else {
			fmt.Fprintf(&id, "_x%X_", c)
		}
	}
	if name == "" {
		return "_x_"
	}
	return id.String()
}

// beginsEscape matches text such as "_x41-", which would look like the escape "_x41_" once its "-" is escaped.
var beginsEscape = regexp.MustCompile(`^_x[0-9A-F]*[^0-9a-zA-Z]`)

// nameOf is the inverse of identifier. It reports whether id is the identifier of the returned name.
func nameOf(id string) (string, bool) {
	name := escaped.ReplaceAllStringFunc(id, func(escape string) string {
		c, err := strconv.ParseInt(escape[2:len(escape)-1], 16, 32)
		if err != nil {
			return ""
		}
		return string(rune(c))
	})
	return name, identifier(name) == id
}
