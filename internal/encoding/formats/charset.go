// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/transform"
)

var errNotUTF8 = errors.New("it is not UTF-8: set encoding, for example to windows-1252 or shift_jis, or save the file as UTF-8")

// A recordDecoder turns the records of one file into UTF-8. It decodes one record at a time instead of the whole file,
// so that stored positions remain byte offsets in the file, to which a reader can seek.
type recordDecoder struct {
	name    string
	decoder *encoding.Decoder // nil for UTF-8
	buf     []byte
}

func decoderOf(t *text, label string) recordDecoder {
	name := charsetName(label)
	if t.decoded || t.mark > 0 || name == "utf-8" || name == "" {
		return recordDecoder{}
	}
	e, _ := htmlindex.Get(name) // charsetName has found it
	return recordDecoder{name: name, decoder: e.NewDecoder()}
}

// decode returns raw as UTF-8, valid until the next call.
func (c *recordDecoder) decode(raw []byte) (_ []byte, err error) {
	if c.decoder == nil {
		if !utf8.Valid(raw) {
			return nil, errNotUTF8
		}
		return raw, nil
	}
	c.buf, _, err = transform.Append(c.decoder, c.buf[:0], raw)
	if err != nil || bytes.Contains(c.buf, []byte("\ufffd")) { // the decoder replaces invalid bytes with U+FFFD
		return nil, fmt.Errorf("it is not %s: set encoding to the file's character set", c.name)
	}
	return c.buf, nil
}
