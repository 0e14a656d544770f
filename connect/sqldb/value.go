// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// argument converts a record's JSON value to a statement argument for column c. Most types are passed as text, so that
// the database parses them.
func (d *dialect) argument(o *op, c *column, v rows.Value) (any, error) {
	arg, err := d.convert(o, c, v)
	if err != nil {
		return nil, dataError{fmt.Errorf("column %q of type %s: %w", c.name, c.declared, err)}
	}
	return arg, nil
}

func (d *dialect) convert(o *op, c *column, v rows.Value) (any, error) {
	switch {
	case v.Null():
		return nil, nil
	case c.kind == change.JSON && !o.event: // outside change events, the value itself is the JSON document
		return string(v), nil
	case c.kind == change.Text, c.kind == change.JSON:
		return v.Text(), c.checkElements(v)
	case c.kind == change.Bytes:
		return toBytes(v)
	case string(v) == `""`: // an empty cell of a CSV file
		return nil, nil
	case c.kind == change.Bool:
		return toBool(v)
	case c.kind == change.Int, c.kind == change.Float, c.kind == change.Decimal:
		return d.toNumber(c, v)
	case c.verbatim && v.Kind() == '0': // SQLite's times may be numbers
		return v.Text(), nil
	case c.verbatim:
		return v.Text(), checkTime(v.Text())
	case v.Kind() != '"':
		return nil, fmt.Errorf("%.100s is not a date or time in ISO 8601", v)
	}
	return toTime(c.kind, v.Text())
}

// checkElements checks the numbers or times in an array or a range of PostgreSQL.
func (c *column) checkElements(v rows.Value) error {
	if c.checkElement == nil {
		return nil
	}
	text := v.Text()
	if _, elements, ok := strings.Cut(text, "]={"); ok { // skip an array's bounds, as in [0:1]={...}
		text = elements
	}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(`{}[](),"\`, r) }) {
		if item = strings.TrimSpace(item); item == "" || item == "empty" || strings.EqualFold(item, "null") {
			continue
		}
		if err := c.checkElement(item); err != nil {
			return err
		}
	}
	return nil
}

func toBytes(v rows.Value) (any, error) {
	raw, err := base64.StdEncoding.AppendDecode([]byte{}, []byte(v.Text())) // not a nil slice, which would become NULL
	if err != nil || v.Kind() != '"' {
		return nil, errors.New("the value is not a string in base64")
	}
	return raw, nil
}

func toBool(v rows.Value) (any, error) {
	switch strings.ToLower(v.Text()) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return nil, fmt.Errorf("%.100s is neither true nor false", v)
}

// typeOf returns the narrowest type that holds a value, or "" for null.
func typeOf(v rows.Value) change.Type {
	switch v.Kind() {
	case 't', 'f':
		return change.Bool
	case '"':
		return change.Text
	case '{', '[':
		return change.JSON
	case '0':
		return numberType(v)
	default:
		return ""
	}
}

func numberType(v rows.Value) change.Type {
	const maxInt64 = "9223372036854775807"
	digits := strings.TrimPrefix(string(v), "-")
	switch {
	case strings.ContainsAny(digits, "eE"):
		return change.Float
	case strings.Contains(digits, "."), len(digits) > len(maxInt64), len(digits) == len(maxInt64) && digits > maxInt64:
		return change.Decimal
	}
	return change.Int
}

// wider returns a type that holds the values of both a and b.
func wider(a, b change.Type) change.Type {
	numeric := func(t change.Type) bool { return t == change.Int || t == change.Decimal || t == change.Float }
	switch {
	case a == b, b == "":
		return a
	case a == "":
		return b
	case numeric(a) && numeric(b):
		return change.Decimal
	}
	return change.Text
}
