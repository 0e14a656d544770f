// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// syntax holds the option of transforms that can address nested fields (KIP-821).
type syntax struct {
	Version string `connect:"field.syntax.version" default:"V1" oneof:"V1,V2" doc:"With V2, a.b is the field b within a; backticks enclose a name with dots."`
}

// A path locates a field in a JSON object. It lists one field name for each level of nesting.
type path []string

func (p path) String() string { return strings.Join(p, ".") }

func (s syntax) paths(option string, texts ...string) ([]path, error) {
	all := make([]path, len(texts))
	for i, text := range texts {
		if all[i] = (path{text}); s.Version == "V2" {
			if all[i] = parsePath(text); all[i] == nil {
				return nil, fmt.Errorf("%s: a backtick is not closed in %q", option, text)
			}
		}
	}
	return all, nil
}

// parsePath parses a path in the syntax V2, in which dots separate names and backticks enclose a name that contains
// dots. Within the backticks, a literal backtick that is next to a dot must be escaped with a backslash. parsePath
// returns nil if a backtick is not closed.
func parsePath(text string) (p path) {
	for more := true; more; {
		var name string
		if rest, quoted := strings.CutPrefix(text, "`"); quoted {
			end := closingBacktick(rest)
			if end < 0 {
				return nil
			}
			name = strings.NewReplacer("\\`.", "`.", ".\\`", ".`").Replace(rest[:end])
			text, more = strings.CutPrefix(rest[end+1:], ".")
		} else {
			name, text, more = strings.Cut(text, ".")
		}
		p = append(p, name)
	}
	return p
}

func closingBacktick(text string) int {
	for i := range len(text) {
		if text[i] == '`' && (i == len(text)-1 || text[i+1] == '.' && (i == 0 || text[i-1] != '\\')) {
			return i
		}
	}
	return -1
}

// get returns the field, or nil if it is absent or an enclosing object is absent or null.
func (p path) get(o jsondoc.Object) (jsondoc.Value, error) {
	v := o.Get(p[0])
	for i := 1; i < len(p) && v.Kind() != jsondoc.KindNull; i++ {
		if err := needObject(v); err != nil {
			return nil, fmt.Errorf("field %q: %w", p[:i], err)
		}
		v = v.Get(p[i])
	}
	return v, nil
}

// update replaces the field's value with the result of the function change. A nil result removes the field. An absent
// field stays absent.
func (p path) update(o jsondoc.Object, change edit) (jsondoc.Object, error) {
	kept := o[:0]
	for _, f := range o {
		var err error
		switch {
		case string(f.Name) != p[0]:
		case len(p) == 1:
			f.Value, err = change(f.Value)
		case f.Value.Kind() != jsondoc.KindNull:
			f.Value, err = p[1:].within(f.Value, change)
		}
		if err != nil {
			return nil, fmt.Errorf("field %q: %w", p[0], err)
		}
		if f.Value != nil {
			kept = append(kept, f)
		}
	}
	return kept, nil
}

func (p path) within(v jsondoc.Value, change edit) (jsondoc.Value, error) {
	if err := needObject(v); err != nil {
		return nil, err
	}
	o, err := p.update(v.Fields(nil), change)
	return o.Value(), err
}

// isIn reports whether an object has the field, or has a non-object value along its path.
func (p path) isIn(o jsondoc.Object) bool {
	v, err := p.get(o)
	return v != nil || err != nil
}
