// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"

	"github.com/millrace/millrace/connect"
)

// AppendPartition appends the partition that a record was read from: "orders+3".
func AppendPartition(dst []byte, r *connect.Record) []byte {
	return strconv.AppendInt(append(append(dst, r.Origin().Topic...), '+'), int64(r.Partition), 10)
}

// AppendPlace appends the partition and the offset of a record: "orders+3+41".
func AppendPlace(dst []byte, r *connect.Record) []byte {
	return strconv.AppendInt(append(AppendPartition(dst, r), '+'), r.Offset, 10)
}

// KeyText turns a record's key into an id for an HTTP server, such as a document id. A JSON object with one field is
// replaced by that field's value, and a JSON string is unquoted. Any other key is returned unchanged.
func KeyText(key []byte) []byte {
	if bytes.HasPrefix(key, []byte("{")) {
		if value, ok := onlyField(key); ok {
			key = value
		}
	}
	if bytes.HasPrefix(key, []byte(`"`)) {
		if text, err := jsontext.AppendUnquote(nil, key); err == nil {
			return text
		}
	}
	return key
}

// onlyField returns the value of an object's only field, unless that is an object or an array.
func onlyField(object []byte) (value []byte, ok bool) {
	name := bytes.TrimSpace(object[1:])
	for i := 1; i < len(name); i++ {
		switch name[i] {
		case '\\':
			i++
		case '"':
			value, _ = bytes.CutPrefix(bytes.TrimSpace(name[i+1:]), []byte(":"))
			value = bytes.TrimSpace(bytes.TrimSuffix(value, []byte("}")))
			kind := jsontext.Value(value).Kind()
			return value, kind != '{' && kind != '[' && jsontext.Value(value).IsValid() && jsontext.Value(object).IsValid()
		}
	}
	return nil, false
}
