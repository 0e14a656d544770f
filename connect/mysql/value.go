// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"bytes"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"strconv"
	"time"

	proto "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/millrace/millrace/connect/change"
)

// addSelected adds a value of a snapshot to a row.
func (f *field) addSelected(row *change.Row, v *proto.FieldValue) error {
	switch v.Type {
	case proto.FieldValueTypeNull:
		row.Null()
	case proto.FieldValueTypeSigned, proto.FieldValueTypeUnsigned:
		f.addInt(row, v.AsInt64())
	case proto.FieldValueTypeFloat:
		f.addFloat(row, v.AsFloat64())
	default:
		return f.addText(row, v.AsString())
	}
	return nil
}

// addLogged adds a value from the binary log to a row. It produces the same JSON as addSelected does for the same value
// in a snapshot.
func (f *field) addLogged(row *change.Row, value any) (err error) {
	switch v := value.(type) {
	case nil:
		row.Null()
	case int8:
		f.addInt(row, int64(v))
	case int16:
		f.addInt(row, int64(v))
	case int32:
		f.addInt(row, int64(v))
	case int:
		f.addInt(row, int64(v))
	case int64:
		if f.labels != nil {
			return f.addLabels(row, uint64(v))
		}
		f.addInt(row, v)
	case float32:
		f.addFloat(row, float64(v))
	case float64:
		f.addFloat(row, v)
	case string:
		f.text = append(f.text[:0], v...)
		return f.addEncoded(row, f.text)
	case []byte:
		return f.addEncoded(row, v)
	default:
		return fmt.Errorf("unexpected value of type %T", v)
	}
	return nil
}

func (f *field) addInt(row *change.Row, v int64) {
	if !f.unsigned {
		row.Int(v)
		return
	}
	f.text = strconv.AppendUint(f.text[:0], uint64(v)&(math.MaxUint64>>(64-8*f.size)), 10)
	row.Raw(f.text)
}

func (f *field) addFloat(row *change.Row, v float64) {
	format := byte('f')
	if size := math.Abs(v); size != 0 && (size < 1e-6 || size >= 1e21) {
		format = 'e'
	}
	f.text = strconv.AppendFloat(f.text[:0], v, format, -1, 8*f.size)
	row.Number(f.text)
}

// addLabels adds the label for an ENUM's index, or the labels for a SET's bits.
func (f *field) addLabels(row *change.Row, v uint64) error {
	f.text = f.text[:0]
	switch {
	case f.base == "enum" && v > uint64(len(f.labels)), f.base == "set" && v>>len(f.labels) != 0:
		return fmt.Errorf("value %d has no label", v)
	case f.base == "enum" && v > 0: // 0 stands for an invalid value
		f.text = append(f.text, f.labels[v-1]...)
	case f.base == "set":
		for i, label := range f.labels {
			if v>>i&1 == 0 {
				continue
			}
			if len(f.text) > 0 {
				f.text = append(f.text, ',')
			}
			f.text = append(f.text, label...)
		}
	}
	row.Text(f.text)
	return nil
}

func (f *field) addEncoded(row *change.Row, text []byte) error {
	text, err := f.charset.toUTF8(text)
	if err != nil {
		return err
	}
	return f.addText(row, text)
}

// addText adds a value that is UTF-8 or binary. The argument text may alias f.text.
func (f *field) addText(row *change.Row, text []byte) error {
	switch {
	case f.changeType == change.Decimal, f.changeType == change.Int:
		row.Number(text)
	case f.base == "binary":
		row.Bytes(f.padded(text, f.length))
	case f.changeType == change.Bytes:
		row.Bytes(text)
	case f.changeType == change.JSON:
		document, err := compact(text)
		row.Text(document)
		return err
	case f.changeType != change.Text:
		row.Text(f.temporal(text))
	case f.size > 0:
		row.Text(f.formatBinary(f.padded(text, f.size)))
	default:
		row.Text(text)
	}
	return nil
}

// padded restores the zeros that the log leaves out at the end of a value.
func (f *field) padded(data []byte, size int) []byte {
	f.text = append(append(f.text[:0], data...), make([]byte, max(0, size-len(data)))...)
	return f.text
}

// formatBinary returns the text of a UUID or an IP address.
func (f *field) formatBinary(data []byte) []byte {
	var id [16]byte
	copy(id[:], data)
	if f.base != "uuid" {
		address, _ := netip.AddrFromSlice(id[:f.size]) // the size is 4 or 16
		f.text = address.AppendTo(f.text[:0])
		return f.text
	}
	f.text = hex.AppendEncode(f.text[:0], id[:4])
	for _, group := range [][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
		f.text = hex.AppendEncode(append(f.text, '-'), group)
	}
	return f.text
}

// temporal formats a date or time with the column's number of fractional digits. An invalid date keeps the server's
// format.
func (f *field) temporal(text []byte) []byte {
	const date = len(time.DateOnly)
	f.text = append(f.text[:0], text...)
	if f.length > 0 && bytes.IndexByte(text, '.') < 0 {
		f.text = append(f.text, ".000000"[:1+min(f.length, 6)]...)
	}
	if f.changeType == change.Time || len(f.text) <= date {
		return f.text
	}
	if f.changeType == change.Instant && f.text[0] == '0' && bytes.ContainsAny(f.text, "123456789") {
		copy(f.text, "1970-01-01") // the library mistakes the epoch's first second for the zero date
	}
	if _, err := time.Parse(time.DateOnly, string(f.text[:date])); err != nil {
		return f.text
	}
	if f.text[date] = 'T'; f.changeType == change.Instant {
		f.text = append(f.text, 'Z')
	}
	return f.text
}

// compact normalizes a MySQL JSON document, so that it has the same text in a snapshot, where the server formats it,
// and in the binary log, where the client library does.
func compact(document []byte) ([]byte, error) {
	if len(document) == 0 { // a NOT NULL column that got no value
		return []byte("null"), nil
	}
	var out bytes.Buffer
	lax := jsontext.AllowInvalidUTF8(true)
	decoder, encoder := jsontext.NewDecoder(bytes.NewBuffer(document), lax), jsontext.NewEncoder(&out, lax)
	for {
		t, err := decoder.ReadToken()
		switch {
		case errors.Is(err, io.EOF):
			return bytes.TrimSpace(out.Bytes()), nil
		case err == nil && t.Kind() == '0':
			err = encoder.WriteValue(normalizeNumber([]byte(t.String())))
		case err == nil:
			err = encoder.WriteToken(t)
		}
		if err != nil {
			return nil, err
		}
	}
}

// normalizeNumber formats a floating-point number with an exponent only if it is huge or tiny. Integers and decimals
// keep their digits.
func normalizeNumber(number []byte) []byte {
	if !bytes.ContainsAny(number, "eE") && !bytes.HasSuffix(number, []byte(".0")) {
		return number
	}
	v, err := strconv.ParseFloat(string(number), 64)
	if size := math.Abs(v); err != nil || size == 0 {
		return number
	} else if size < 1e-15 || size >= 1e15 && v == math.Trunc(v) {
		return strconv.AppendFloat(nil, v, 'e', -1, 64)
	}
	if number = strconv.AppendFloat(nil, v, 'f', -1, 64); v == math.Trunc(v) {
		return append(number, ".0"...)
	}
	return number
}
