// SPDX-License-Identifier: Apache-2.0

// Package jsontree holds a JSON document as a tree that keeps the order of members and the spelling of numbers. Both
// must be preserved in a schema's canonical text.
package jsontree

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// maxDepth limits the nesting of objects and arrays. Java's clients have the same limit.
const maxDepth = 1000

// Kind is the type of a value, as an error message names it.
type Kind string

// The kinds of values.
const (
	Null   Kind = "null"
	Bool   Kind = "a boolean"
	Number Kind = "a number"
	String Kind = "a string"
	Array  Kind = "an array"
	Object Kind = "an object"
)

var kinds = [...]Kind{'n': Null, 't': Bool, 'f': Bool, '0': Number, '"': String, '[': Array, '{': Object}

// A Value is a node of the tree. Is, Get, Str and Items treat a nil receiver as a missing value.
type Value struct {
	Kind   Kind
	Text   string // the content of a string, or the literal of another scalar
	Key    string // this value's member name or array index in Parent
	Parent *Value
	items  []*Value
	index  map[string]int
}

// Count returns the number of values in a document, up to its first error. It builds no tree.
func Count(text string) (values int) {
	d := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true))
	for {
		in, tokens := d.StackIndex(d.StackDepth())
		token, err := d.ReadToken()
		if err != nil {
			return values
		}
		if isName := in == '{' && tokens%2 == 0; !isName && token.Kind() != ']' {
			values++
		}
	}
}

// Parse parses a document. Of two members with the same name, the last value wins.
func Parse(text string) (*Value, error) {
	d := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowDuplicateNames(true))
	v := &Value{}
	if err := v.read(d); err != nil {
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			before := text[:min(int(syntax.ByteOffset), len(text))]
			return nil, fmt.Errorf("invalid JSON in line %d, column %d: %w",
				1+strings.Count(before, "\n"), len(before)-strings.LastIndexByte(before, '\n'), syntax.Err)
		}
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, errors.New("invalid JSON: more text follows the schema")
	}
	return v, nil
}

func (v *Value) read(d *jsontext.Decoder) error {
	token, err := d.ReadToken()
	if err != nil {
		return err
	}
	if v.Kind = kinds[token.Kind()]; v.Kind != Array && v.Kind != Object {
		v.Text = token.String()
		return nil
	}
	if d.StackDepth() > maxDepth {
		return fmt.Errorf("it is nested deeper than %d levels", maxDepth)
	}
	for next := d.PeekKind(); next != ']' && next != '}'; next = d.PeekKind() {
		item := &Value{Parent: v, Key: strconv.Itoa(len(v.items))}
		if v.Kind == Object {
			if token, err = d.ReadToken(); err != nil {
				return err
			}
			item.Key = token.String()
		}
		if err := item.read(d); err != nil {
			return err
		}
		v.add(item)
	}
	_, err = d.ReadToken()
	return err
}

func (v *Value) add(item *Value) {
	if i, ok := v.index[item.Key]; ok {
		v.items[i] = item
		return
	}
	if v.Kind == Object {
		if v.index == nil {
			v.index = map[string]int{}
		}
		v.index[item.Key] = len(v.items)
	}
	v.items = append(v.items, item)
}

// Is reports whether v is not nil and has the given kind.
func (v *Value) Is(kind Kind) bool { return v != nil && v.Kind == kind }

// Get returns a member of an object or an element of an array, or nil.
func (v *Value) Get(key string) *Value {
	if v.Is(Object) {
		if i, ok := v.index[key]; ok {
			return v.items[i]
		}
	} else if v.Is(Array) {
		if i, err := strconv.Atoi(key); err == nil && i >= 0 && i < len(v.items) {
			return v.items[i]
		}
	}
	return nil
}

// Str returns the content of a string, and "" for any other value.
func (v *Value) Str() string {
	if v.Is(String) {
		return v.Text
	}
	return ""
}

// Items returns the members or elements in their order. The caller must not change the slice.
func (v *Value) Items() []*Value {
	if v == nil {
		return nil
	}
	return v.items
}

// Sorted is like Items, but sorts the members of an object by name.
func (v *Value) Sorted() []*Value {
	if !v.Is(Object) {
		return v.Items()
	}
	return slices.SortedFunc(slices.Values(v.items), func(a, b *Value) int { return strings.Compare(a.Key, b.Key) })
}

// Errorf returns an error that names the path of v, in the form DOCUMENT#/a/b. DOCUMENT is the Key of the root value,
// which the caller may have set to the document's name.
func (v *Value) Errorf(format string, args ...any) error {
	var path []string
	for ; v.Parent != nil; v = v.Parent {
		path = append(path, v.Key)
	}
	slices.Reverse(path)
	return fmt.Errorf("at %.200s#/%.500s: %.500s", v.Key, strings.Join(path, "/"), fmt.Sprintf(format, args...))
}
