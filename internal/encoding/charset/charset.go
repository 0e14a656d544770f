// SPDX-License-Identifier: Apache-2.0

// Package charset decodes text input to UTF-8. A byte-order mark determines the encoding. Without one, the encoding is
// the one that the user has named, or UTF-8. Nothing is guessed, and invalid UTF-8 is passed on for the caller to
// reject.
package charset

import (
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r as UTF-8, without a byte-order mark.
func NewReader(r io.Reader) io.Reader { return NewReaderFor(r, encoding.Nop) }

// NewReaderFor is like [NewReader], but text without a byte-order mark is decoded with the given encoding.
func NewReaderFor(r io.Reader, named encoding.Encoding) io.Reader {
	return transform.NewReader(r, &interactive{Transformer: decoder(named), decided: named != encoding.Nop})
}

// Decode returns data as UTF-8, without a byte-order mark. The result may share memory with data.
func Decode[T ~string | ~[]byte](data T) T {
	if len(data) == 0 || data[0] < utf8.RuneSelf {
		return data
	}
	text, _, _ := transform.Bytes(decoder(encoding.Nop), []byte(data)) // these decoders do not fail
	return T(text)
}

// Marked reports whether data begins with a byte-order mark.
func Marked(data []byte) bool {
	head := string(data[:min(len(data), 3)])
	return Decode(head) != head
}

func decoder(named encoding.Encoding) transform.Transformer {
	return unicode.BOMOverride(named.NewDecoder())
}

// interactive keeps the decoder from waiting for the three bytes of a byte-order mark when a user types a shorter line.
type interactive struct {
	transform.Transformer
	decided bool
}

// Transform implements [transform.Transformer].
func (p *interactive) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, _ error) {
	if !p.decided && len(src) > 0 {
		p.decided, atEOF = true, atEOF || src[0] < utf8.RuneSelf
	}
	return p.Transformer.Transform(dst, src, atEOF)
}

// Binary reports whether the first line of decoded text contains a zero byte, as UTF-16 without a byte-order mark does.
// Leading zeros are ignored, because a log file that is truncated while it is being written begins with them.
func Binary(text []byte) bool {
	text = bytes.TrimLeft(text, "\x00")
	i := bytes.IndexAny(text, "\x00\r\n")
	return i >= 0 && text[i] == 0
}
