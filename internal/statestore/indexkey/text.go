// SPDX-License-Identifier: Apache-2.0

package indexkey

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// Parse returns the index key of a value that a person has typed. A time has the format of RFC 3339.
func (t Type) Parse(text string) ([]byte, error) {
	switch t.Name {
	case Integer:
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			return Append(nil, n), nil
		}
		n, err := strconv.ParseInt(text, 10, 64)
		return Append(nil, n), unreadable(err, text, "a 64-bit integer")
	case Number:
		f, err := strconv.ParseFloat(text, t.bits)
		return Append(nil, f), unreadable(err, text, "a number")
	case Boolean:
		b, err := strconv.ParseBool(text)
		return Append(nil, b), unreadable(err, text, "true or false")
	case Time:
		at, err := time.Parse(time.RFC3339Nano, text)
		return Append(nil, at), unreadable(err, text, "a time such as 2027-01-31T12:00:00Z")
	}
	return Append(nil, text), nil
}

func unreadable(err error, text, want string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%q is not %s", text, want)
}

// JSON returns the value of a valid key, in a form that Parse reads back. NaN and the infinities become strings. A string
// that is not UTF-8 becomes {"$bytes": "..."}, with its bytes in Base64.
func (t Type) JSON(key []byte) (jsontext.Value, error) {
	switch body := key[1:]; t.Name {
	case Integer:
		n := binary.BigEndian.Uint64(body[1:])
		if body[0] == 0 {
			return json.Marshal(int64(n))
		}
		return json.Marshal(n)
	case Number:
		f := floatOf(binary.BigEndian.Uint64(body))
		text := strconv.AppendFloat(nil, f, 'g', -1, t.bits)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return jsontext.AppendQuote(nil, text)
		}
		return text, nil
	case Boolean:
		return json.Marshal(body[0] == 1)
	case Time:
		at := time.Unix(keyenc.Time(body), int64(binary.BigEndian.Uint32(body[8:])))
		return json.Marshal(at.UTC().Format(time.RFC3339Nano))
	}
	text, _, err := keyenc.Unescape(nil, key[1:])
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) {
		return json.Marshal(map[string][]byte{"$bytes": text})
	}
	return jsontext.AppendQuote(nil, text)
}

// floatOf is the inverse of floatBits.
func floatOf(bits uint64) float64 {
	if bits&signBit == 0 {
		return math.Float64frombits(^bits)
	}
	return math.Float64frombits(bits &^ signBit)
}
