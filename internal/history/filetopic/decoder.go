// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A record is a row in the encodings of its topic. A nil key or value is null.
type record struct {
	key, value []byte
	timestamp  int64 // noTime if the row has none
}

const noTime = -1

// A decoder turns the rows of one file into records.
type decoder struct {
	*splitter
	converter
	tabular    bool // all rows have the same columns
	values     int  // the number of rows so far that were no tombstones
	key, value []byte
}

// record converts a row. The result is valid until the next call.
func (d *decoder) record(text jsontext.Value) (r record, err error) {
	if err := d.split(text); err != nil {
		return r, err
	}
	if r.key, err = d.encodeKey(); err != nil {
		return r, err
	}
	if r.timestamp, err = d.timestamp(); err != nil {
		return r, err
	}
	if deleted, err := d.deleted(); deleted || err != nil {
		return r, err
	}
	if d.values++; d.values == 1 && d.tabular {
		if err := d.checkFields(); err != nil {
			return r, err
		}
	}
	value, err := d.valueJSON(text)
	if err == nil && !isNull(value) {
		r.value, err = d.in.values.encode(value)
	}
	return r, err
}

func (d *decoder) deleted() (bool, error) {
	flag, err := d.append(d.value[:0], shape{kind: kindBool}, d.row.tombstone)
	if d.value = flag; err != nil {
		return false, inColumn(tombstoneColumn, err)
	}
	return string(flag) == "true" || string(flag) == "1", nil
}

func inColumn(name string, err error) error { return fmt.Errorf("column %q has %w", name, err) }

// checkFields returns an error if the file has left a field without a column, which would silently be zero.
func (d *decoder) checkFields() error {
	fields, unused := d.unfilled()
	if len(fields) == 0 || d.values == 0 || d.in.Missing == "zero" || d.in.valueName != "" || d.columns[bytesColumn] != nil ||
		!d.tabular && len(unused) == 0 { // writers of JSON omit zero values
		return nil
	}
	return fmt.Errorf("%v has fields without a column (%s), and the columns are %s: rename a column, or set missing=zero",
		d.in.values.of, strings.Join(fields, ", "), strings.Join(d.names, ", "))
}

func (d *decoder) encodeKey() (_ []byte, err error) {
	keys, names, cells := d.in.keys, d.in.keyNames, d.row.keys
	missing := slices.IndexFunc(cells, isNull)
	switch {
	case len(names) == 0:
		return d.in.fixedKey, nil
	case missing >= 0 && keys.nullable() && (cells[missing] != nil || d.in.Key == nil):
		return nil, nil
	case missing >= 0 && cells[missing] == nil && d.in.Key == nil:
		return nil, fmt.Errorf("topic %s has keys: name their column with key=COLUMN, or set key=none if they do not matter (the columns are %s)",
			d.in.Topic, strings.Join(d.names, ", "))
	case missing >= 0:
		return nil, d.lacks(names[missing], cells[missing])
	}
	if d.key, err = d.keyJSON(d.key[:0]); err != nil {
		return nil, err
	}
	key, err := keys.encode(d.key)
	if err == nil {
		key, err = keys.canonical(key)
	}
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	return key, nil
}

func (d *decoder) keyJSON(dst []byte) (_ []byte, err error) {
	in := d.in
	if in.keyFields == nil {
		if dst, err = d.append(dst, in.keys.shape, d.row.keys[0]); err != nil {
			return dst, inColumn(in.keyNames[0], err)
		}
		return dst, nil
	}
	return d.appendObject(dst, in.keyFields, d.row.keys, nil)
}

func (d *decoder) timestamp() (int64, error) {
	name, cell := d.in.timeName, d.row.time
	switch {
	case isNull(cell) && (name == timeColumn || name == none || d.row.tombstone != nil && d.in.source.Extracts):
		return noTime, nil
	case isNull(cell):
		return 0, d.lacks(name, cell)
	case cell.Kind() == '"':
		cell = unquoted(cell)
	}
	if name == timeColumn {
		if ms, err := strconv.ParseInt(string(cell), 10, 64); err == nil && ms >= 0 {
			return ms, nil
		}
	}
	t, err := d.times.parse(string(cell))
	if err == nil && t.Unix() < 0 {
		err = errors.New("it is before 1970")
	}
	if err != nil {
		return 0, inColumn(name, fmt.Errorf("%.60q: %w", []byte(cell), err))
	}
	return t.UnixMilli(), nil
}

// valueJSON returns the JSON of the row's value.
func (d *decoder) valueJSON(text jsontext.Value) (_ jsontext.Value, err error) {
	values, r := d.in.values, &d.row
	name, cell := d.in.valueName, r.value
	switch {
	case !isNull(r.bytes):
		d.value = append(append(appendName(append(d.value[:0], '{'), bytesColumn), r.bytes...), '}')
		return d.value, nil
	case cell != nil:
	case name == "":
		d.value, err = d.appendObject(d.value[:0], values.fields, r.fields, values.others)
		return d.value, err
	case d.in.Value == "" && d.tabular && len(r.others) == 1:
		name, cell = r.others[0].name, r.others[0].cell
	case d.in.Value == "" && values.kind == kindText:
		cell = text
	default:
		return nil, fmt.Errorf("%w: name the column of the value with value=COLUMN", d.lacks(name, nil))
	}
	if d.value, err = d.append(d.value[:0], values.shape, cell); err != nil {
		return nil, inColumn(name, err)
	}
	switch {
	case !isNull(d.value) || values.nullable() || !d.tabular:
		return d.value, nil
	case values.kind == kindText:
		return jsontext.Value(`""`), nil
	}
	return nil, d.lacks(name, cell)
}

// appendObject appends an object with the cells of fields. If others is not nil, the object also gets the row's other
// cells, with that shape.
func (d *decoder) appendObject(dst []byte, fields []field, cells []jsontext.Value, others *shape) (_ []byte, err error) {
	dst = append(dst, '{')
	for i, f := range fields {
		if isNull(cells[i]) {
			if cells[i] != nil && d.tabular && f.shape.kind == kindNumber && !f.optional && d.in.Missing != "zero" {
				return dst, fmt.Errorf("%w: fill it, or set missing=zero", d.lacks(f.name, cells[i]))
			}
			continue
		}
		if dst, err = d.append(appendName(dst, f.name), f.shape, cells[i]); err != nil {
			return dst, inColumn(f.name, err)
		}
	}
	for _, m := range d.row.others {
		if others == nil || isNull(m.cell) && d.tabular {
			continue
		}
		if dst, err = d.append(appendName(dst, m.name), *others, m.cell); err != nil {
			return dst, inColumn(m.name, err)
		}
	}
	return append(dst, '}'), nil
}
