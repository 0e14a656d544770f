// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// A codec shows and compares the keys and values of a result. Its Texts are invalid if the serdes are not known.
type codec struct {
	keys, values serdecore.Text
	// published is true for a topic. Other programs read its bytes, so a field counts even if the new type lacks it.
	published bool
}

func (c codec) key(key []byte) jsontext.Value { return toJSON(c.keys, key) }

func (c codec) value(value []byte) jsontext.Value {
	if text := jsontext.Value(bytes.Clone(value)); c.published && text.Kind() == '{' && text.Format() == nil {
		return text
	}
	return toJSON(c.values, value)
}

// canonical implements [rowdiff.Rules.Canonical]. Equal values can have different bytes, because maps have no order and
// schemas have several ids.
func (c codec) canonical(value []byte) []byte {
	text := c.value(value)
	if text.Format(jsontext.ReorderRawObjects(true)) != nil {
		return value
	}
	if c.published {
		return strconv.AppendInt(append(text, ' '), int64(len(value)), 10)
	}
	return text
}

func toJSON(serde serdecore.Text, b []byte) (text jsontext.Value) {
	if b == nil {
		return jsontext.Value("null")
	}
	defer func() {
		if recover() != nil || text == nil { // the new serde may not expect the deployed version's bytes
			text = fmt.Appendf(nil, `{"$bytes":%q}`, base64.StdEncoding.EncodeToString(b))
		}
	}()
	var err error
	if serde.Valid() {
		text, err = serde.ToJSON(b)
	} else if utf8.Valid(b) {
		text, err = jsontext.AppendQuote(nil, b)
	}
	if err != nil {
		return nil
	}
	return text
}
