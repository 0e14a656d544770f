// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"bytes"
	"cmp"
	"database/sql/driver"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"strconv"
	"time"
)

// A valueType is the type of a column in the HTTP API.
type valueType string

const (
	typeString   valueType = "string"
	typeInteger  valueType = "integer"
	typeUnsigned valueType = "unsigned"
	typeNumber   valueType = "number"
	typeBoolean  valueType = "boolean"
	typeTime     valueType = "time"
	typeJSON     valueType = "json"
)

// known maps the types of other releases to typeJSON.
func (t valueType) known() valueType {
	if t.numeric() || t.text() || t == typeUnsigned {
		return t
	}
	return typeJSON
}

// numeric reports whether a column has a numeric affinity. Such a column never holds text.
func (t valueType) numeric() bool { return t == typeInteger || t == typeBoolean || t == typeNumber }

// text reports whether a column has the affinity TEXT. Such a column never holds a number.
func (t valueType) text() bool { return t == typeString || t == typeTime }

// affinity returns the declared type. BLOB converts nothing, so the digits of a large unsigned integer stay exact.
func (t valueType) affinity() string {
	switch {
	case t == typeNumber:
		return "REAL"
	case t.numeric():
		return "INTEGER"
	case t.text():
		return "TEXT"
	}
	return "BLOB"
}

// timeLayout is the format of SQLite's datetime(). In UTC, the order of such texts is that of their times.
const timeLayout = "2006-01-02 15:04:05.999999999"

// convert returns the SQL value of valid JSON.
func (c *Column) convert(raw jsontext.Value) (driver.Value, error) {
	kind, text := raw.Kind(), []byte(raw)
	switch kind {
	case jsontext.KindNull:
		return nil, nil
	case jsontext.KindString:
		if text = text[1 : len(text)-1]; bytes.IndexByte(text, '\\') >= 0 {
			text, _ = jsontext.AppendUnquote(nil, raw) // it is valid
		}
	case jsontext.KindBeginObject:
		if b, ok := encodedBytes(raw); ok && c.Source != Field {
			if c.verbatim {
				return string(b), nil
			}
			return b, nil
		}
	default:
	}
	switch c.Type {
	case typeString:
		return string(text), nil
	case typeTime:
		if at, err := time.Parse(time.RFC3339, string(text)); err == nil {
			return at.UTC().Format(timeLayout), nil
		}
	case typeInteger:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			return n, nil
		}
	case typeUnsigned:
		return number(text), nil
	case typeNumber:
		if f, err := strconv.ParseFloat(string(text), 64); math.IsNaN(f) {
			return nil, nil // SQLite has no NaN
		} else if err == nil {
			return f, nil
		}
	case typeBoolean:
		if b, ok := boolean(text); ok {
			return b, nil
		}
	case typeJSON:
		if b, ok := boolean(raw); ok {
			return b, nil
		} else if kind == jsontext.KindNumber {
			return number(text), nil
		}
		return string(text), nil
	}
	return nil, fmt.Errorf("column %s has %.100s, which is not of type %s", Identifier(c.Name), raw, c.Type)
}

// number returns a JSON number as an int64 or a float64. An integer that does not fit stays text, and so exact.
func number(text []byte) driver.Value {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(string(text), 64); err == nil && bytes.ContainsAny(text, ".eE") {
		return f
	}
	return string(text)
}

func boolean(text []byte) (n int64, ok bool) {
	if string(text) == "true" {
		return 1, true
	}
	return 0, string(text) == "false"
}

// encodedBytes decodes {"$bytes": "..."}, by which the API shows what JSON cannot represent.
func encodedBytes(raw jsontext.Value) ([]byte, bool) {
	if !bytes.HasPrefix(raw, []byte(`{"$bytes":`)) {
		return nil, false
	}
	var wrapper struct {
		Bytes []byte `json:"$bytes"`
	}
	err := json.Unmarshal(raw, &wrapper, json.RejectUnknownMembers(true))
	return wrapper.Bytes, err == nil && wrapper.Bytes != nil
}

// compare orders two values of one column as SQLite does. It is not for typeJSON, which mixes integers and reals.
func compare(a, b driver.Value) int {
	switch a := a.(type) {
	case int64:
		if b, ok := b.(int64); ok {
			return cmp.Compare(a, b)
		}
	case float64:
		if b, ok := b.(float64); ok {
			return cmp.Compare(a, b)
		}
	case string:
		if b, ok := b.(string); ok {
			return cmp.Compare(a, b)
		}
	case []byte:
		if b, ok := b.([]byte); ok {
			return bytes.Compare(a, b)
		}
	}
	return cmp.Compare(rank(a), rank(b))
}

// rank is the order of SQLite's storage classes.
func rank(v driver.Value) int {
	switch v.(type) {
	case nil:
		return 0
	case string:
		return 2
	case []byte:
		return 3
	}
	return 1
}

func isNumber(v driver.Value) bool { return rank(v) == 1 }
