// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"bytes"
	"database/sql/driver"
	"encoding/json/jsontext"
	"fmt"
)

// A row is a line of the API's response. It is parsed when a column is first needed, which count(*) never does.
type row struct {
	line  []byte
	cells []cell // by column; empty until the line is parsed
	twin  int    // how many rows before it have the same key and window
}

// A cell is the position of a JSON value in a line. The zero cell is an absent value.
type cell struct{ from, to uint32 }

func (r *row) raw(column int) jsontext.Value { return r.line[r.cells[column].from:r.cells[column].to] }

// identity returns the beginning of the line, with the key and the window. It is faster than parsing.
func (r *row) identity() []byte {
	depth, quoted := 0, false
	for i := 0; i < len(r.line); i++ {
		switch c := r.line[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c == ',' && depth == 1 && bytes.HasPrefix(r.line[i:], []byte(`,"value":`)):
			return r.line[:i]
		}
	}
	return r.line
}

// follow numbers the rows that have the same key and window, as in the store of a join.
func (r *row) follow(previous []byte, twin int) {
	if bytes.Equal(r.identity(), previous) {
		r.twin = twin + 1
	}
}

// A parser finds the cells of a table's rows.
type parser struct {
	*Table
	in      bytes.Buffer
	decoder jsontext.Decoder
}

// column returns the value of a column.
func (p *parser) column(r *row, column int) (driver.Value, error) {
	if err := p.parse(r); err != nil {
		return nil, err
	}
	v, err := p.convert(r, column)
	if err != nil {
		return nil, fmt.Errorf("table %s, key %.100s: %w", Identifier(p.Name), r.raw(keyColumn), err)
	}
	return v, nil
}

func (p *parser) convert(r *row, column int) (driver.Value, error) {
	c, raw := p.Columns[column], r.raw(column)
	if len(raw) > 0 {
		return c.convert(raw)
	}
	value := r.raw(p.value)
	_, opaque := encodedBytes(value)
	switch {
	case c.Source == Index:
		return nil, nil
	case c.Source != Field || len(value) == 0:
		return nil, fmt.Errorf("the application sent no %s", c.Source)
	case opaque:
		return nil, fmt.Errorf("the fields are unknown, because JSON cannot represent the value (it may have a NaN or invalid UTF-8): "+
			"skip such rows with WHERE typeof(%s) <> 'blob'", Identifier(p.Columns[p.value].Name))
	case len(c.Default) == 0 || value.Kind() != jsontext.KindBeginObject:
		return nil, nil
	}
	return c.convert(c.Default)
}

func (p *parser) parse(r *row) error {
	if len(r.cells) > 0 {
		return nil
	}
	r.cells = append(r.cells, make([]cell, len(p.Columns))...)
	p.in = *bytes.NewBuffer(r.line)
	p.decoder.Reset(&p.in, jsontext.AllowDuplicateNames(true)) // to look for them takes time
	err := p.object(func(name []byte) error {
		switch string(name) {
		case "key":
			return p.take(r, keyColumn)
		case "timestamp":
			return p.take(r, p.timestamp)
		case "window":
			return p.object(func(name []byte) error {
				switch string(name) {
				case "start":
					return p.take(r, p.start)
				case "end":
					return p.take(r, p.end)
				}
				return p.decoder.SkipValue()
			})
		case "indexed":
			return p.members(r, p.indexes)
		case "value":
			return p.takeValue(r)
		}
		return p.decoder.SkipValue()
	})
	if err != nil {
		r.cells = r.cells[:0]
		return fmt.Errorf("table %s: parse a row: %w", Identifier(p.Name), err)
	}
	return nil
}

func (p *parser) takeValue(r *row) error {
	if len(p.fields) == 0 || p.decoder.PeekKind() != jsontext.KindBeginObject {
		return p.take(r, p.value)
	}
	from := int(p.decoder.InputOffset())
	from += bytes.IndexByte(r.line[from:], '{')
	err := p.members(r, p.fields)
	r.cells[p.value] = cell{uint32(from), uint32(p.decoder.InputOffset())}
	return err
}

// members reads an object into the columns of its members.
func (p *parser) members(r *row, columns map[string]int) error {
	return p.object(func(name []byte) error {
		if column, ok := columns[string(name)]; ok {
			return p.take(r, column)
		}
		return p.decoder.SkipValue()
	})
}

// object reads an object. The callback reads the value of each member, after which the name is invalid.
func (p *parser) object(each func(name []byte) error) error {
	if p.decoder.PeekKind() != jsontext.KindBeginObject {
		return p.decoder.SkipValue()
	}
	_, err := p.decoder.ReadToken()
	for err == nil && p.decoder.PeekKind() != jsontext.KindEndObject {
		var name jsontext.Value
		if name, err = p.decoder.ReadValue(); err != nil {
			break
		}
		if bytes.IndexByte(name, '\\') < 0 {
			err = each(name[1 : len(name)-1])
		} else if name, err = jsontext.AppendUnquote(nil, name); err == nil {
			err = each(name)
		}
	}
	if err == nil {
		_, err = p.decoder.ReadToken()
	}
	return err
}

// take reads the next value into a column.
func (p *parser) take(r *row, column int) error {
	raw, err := p.decoder.ReadValue()
	if end := int(p.decoder.InputOffset()); err == nil && column != noColumn {
		r.cells[column] = cell{uint32(end - len(raw)), uint32(end)}
	}
	return err
}
