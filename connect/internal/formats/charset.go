// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/transform"
)

// A charset turns the records of one file into UTF-8.
type charset struct {
	name    string            // "" is UTF-8, or Windows-1252 where a record is not that
	decoder *encoding.Decoder // nil for UTF-8
	guessed bool              // a record was taken for Windows-1252
	buf     []byte
}

func charsetOf(t *text, label string) charset {
	name := charsetName(label)
	switch {
	case t.decoded || t.mark > 0 || name == "utf-8":
		return charset{name: "utf-8"}
	case name == "":
		return charset{}
	}
	e, _ := htmlindex.Get(name) // it has a name
	return charset{name: name, decoder: e.NewDecoder()}
}

// decode returns raw as UTF-8, valid until the next call.
func (c *charset) decode(raw []byte) (_ []byte, err error) {
	switch {
	case c.decoder != nil:
		if c.buf, _, err = transform.Append(c.decoder, c.buf[:0], raw); err != nil {
			return nil, fmt.Errorf("it is not %s: %w", c.name, err)
		}
		return c.buf, nil
	case utf8.Valid(raw):
		return raw, nil
	case c.name != "" || !western(raw):
		return nil, errors.New("it is not UTF-8: save the file as UTF-8, or set encoding, for example to windows-1251 or shift_jis")
	}
	c.buf, c.guessed = c.buf[:0], true
	for _, b := range raw {
		c.buf = utf8.AppendRune(c.buf, charmap.Windows1252.DecodeByte(b))
	}
	return c.buf, nil
}

// western reports whether text that is not UTF-8 looks like Windows-1252. Western languages have their accents among
// ASCII letters, whereas other scripts, and UTF-8 with a damaged character, have runs of high bytes.
func western(raw []byte) bool {
	run := 0
	for i, b := range raw {
		if b < utf8.RuneSelf {
			run = 0
			continue
		}
		_, size := utf8.DecodeRune(raw[i:])
		damaged := size > 2 || size == 2 && b <= 0xc5 // "ß“" is a character of UTF-8 too, but no Latin one
		if run++; run > 3 || damaged || charmap.Windows1252.DecodeByte(b) == utf8.RuneError {
			return false
		}
	}
	return true
}
