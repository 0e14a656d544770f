// SPDX-License-Identifier: Apache-2.0

package jsondoc

import "slices"

// A Field is a member of an object.
type Field struct {
	Name  []byte // without quotes and escapes
	Value Value
}

// An Object is an ordered list of fields. Its methods modify it in place.
type Object []Field

// Get returns the value of the last field with the given name, or nil.
func (o Object) Get(name string) Value {
	for _, f := range slices.Backward(o) {
		if string(f.Name) == name {
			return f.Value
		}
	}
	return nil
}

// Set sets all fields with the given name to v, or appends such a field if there is none.
func (o Object) Set(name string, v Value) Object {
	found := false
	for i := range o {
		if string(o[i].Name) == name {
			o[i].Value, found = v, true
		}
	}
	if found {
		return o
	}
	return append(o, Field{[]byte(name), v})
}

// Delete removes all fields with the given name.
func (o Object) Delete(name string) Object {
	return slices.DeleteFunc(o, func(f Field) bool { return string(f.Name) == name })
}

// Value encodes o into newly allocated memory. An absent value is written as null.
func (o Object) Value() Value {
	size := len("{}")
	for _, f := range o {
		size += len(f.Name) + len(`"":,`) + max(len(f.Value), len(Null))
	}
	text := append(make([]byte, 0, size), '{')
	for i, f := range o {
		if i > 0 {
			text = append(text, ',')
		}
		text = f.Value.appendTo(append(AppendString(text, f.Name), ':'))
	}
	return append(text, '}')
}

// Array encodes elements as an array into newly allocated memory.
func Array(elements []Value) Value {
	text := []byte{'['}
	for i, v := range elements {
		if i > 0 {
			text = append(text, ',')
		}
		text = v.appendTo(text)
	}
	return append(text, ']')
}

func (v Value) appendTo(dst []byte) []byte {
	if v == nil {
		v = Null
	}
	return append(dst, v...)
}
