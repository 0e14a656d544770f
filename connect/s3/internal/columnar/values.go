// SPDX-License-Identifier: Apache-2.0

package columnar

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

const (
	widestDecimal = 38 // the most digits of a decimal that is stored in 16 bytes
	narrowDecimal = 18 // the most digits of a decimal that is stored in an int64
	secondsPerDay = 24 * 60 * 60
)

// These are the time formats of package change. When parsing, Go accepts fractional seconds in any layout.
const (
	timeLayout      = "15:04:05.999999999"
	timestampLayout = "2006-01-02T15:04:05.999999999"
)

// A values converts JSON values to Parquet values. The results are valid until reset is called.
type values struct {
	arena []byte
}

func (v *values) reset() { v.arena = v.arena[:0] }

// typeOf returns the narrowest column type that can hold a non-null value.
func (v *values) typeOf(value jsontext.Value) change.Type {
	if value.Kind() == '"' {
		return change.Text
	}
	for _, t := range [...]change.Type{change.Bool, change.Int, change.Float} {
		if _, ok := v.of(&Column{Type: t}, value); ok {
			return t
		}
	}
	return change.JSON
}

// of converts a value to a column's type, and reports whether the column can hold it.
func (v *values) of(c *Column, value jsontext.Value) (parquet.Value, bool) {
	switch kind := value.Kind(); {
	case kind == 'n':
		return parquet.Value{}, true
	case c.Type == change.JSON && !c.declared:
		return parquet.ByteArrayValue(value), true
	case kind == '"':
		return v.ofString(c, v.unquote(value))
	case c.Type == change.Text || c.Type == change.JSON:
		return parquet.ByteArrayValue(value), true
	case kind == 't' || kind == 'f':
		return parquet.BooleanValue(kind == 't'), c.Type == change.Bool
	case kind != '0':
	case c.Type == change.Int:
		n, err := strconv.ParseInt(string(value), 10, 64)
		return parquet.Int64Value(n), err == nil
	case c.Type == change.Float:
		f, err := strconv.ParseFloat(string(value), 64)
		return parquet.DoubleValue(f), err == nil && (c.declared || rows.HasAllDigits(f, 64, value))
	case c.Type == change.Decimal:
		return v.ofDecimal(c, value)
	}
	return parquet.Value{}, false
}

func (v *values) unquote(value jsontext.Value) []byte {
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	start := len(v.arena)
	v.arena, _ = jsontext.AppendUnquote(v.arena, value) // the decoder has checked it
	return v.arena[start:]
}

func (v *values) ofString(c *Column, text []byte) (parquet.Value, bool) {
	switch c.Type {
	case change.Text, change.JSON:
		return parquet.ByteArrayValue(text), true
	case change.Bytes:
		start := len(v.arena)
		var err error
		v.arena, err = base64.StdEncoding.AppendDecode(v.arena, text)
		return parquet.ByteArrayValue(v.arena[start:]), err == nil
	case change.Float:
		f, err := strconv.ParseFloat(string(text), 64)
		return parquet.DoubleValue(f), c.declared && err == nil && (math.IsNaN(f) || math.IsInf(f, 0))
	case change.Date:
		t, err := time.Parse(time.DateOnly, string(text))
		return parquet.Int32Value(int32(t.Unix() / secondsPerDay)), err == nil
	case change.Time:
		t, err := time.Parse(timeLayout, string(text))
		return parquet.Int64Value(t.Sub(t.Truncate(24 * time.Hour)).Microseconds()), err == nil && t.Nanosecond()%1000 == 0
	case change.Timestamp, change.Instant:
		layout := timestampLayout
		if c.Type == change.Instant {
			layout = time.RFC3339Nano
		}
		t, err := time.Parse(layout, string(text))
		return parquet.Int64Value(t.UnixMicro()), err == nil && t.Nanosecond()%1000 == 0
	default:
		return parquet.Value{}, false
	}
}

func (v *values) ofDecimal(c *Column, number []byte) (parquet.Value, bool) {
	whole, fraction, _ := bytes.Cut(number, []byte("."))
	fraction = bytes.TrimRight(fraction, "0")
	if bytes.ContainsAny(number, "eE") || len(fraction) > c.Scale || len(bytes.TrimLeft(whole, "-0")) > c.Precision-c.Scale {
		return parquet.Value{}, false
	}
	var room [widestDecimal + 2]byte
	digits := append(append(room[:0], whole...), fraction...)
	for range c.Scale - len(fraction) {
		digits = append(digits, '0')
	}
	if c.Precision <= narrowDecimal {
		n, err := strconv.ParseInt(string(digits), 10, 64)
		return parquet.Int64Value(n), err == nil
	}
	var n big.Int
	if n.SetString(string(digits), 10); n.Sign() < 0 {
		n.Add(&n, new(big.Int).Lsh(big.NewInt(1), 128)) // two's complement
	}
	start := len(v.arena)
	v.arena = append(v.arena, make([]byte, 16)...)
	return parquet.FixedLenByteArrayValue(n.FillBytes(v.arena[start:])), true
}
