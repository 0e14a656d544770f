// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"io"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// Text returns the text of r as UTF-8, without a byte-order mark. A NUL byte in the first line is an error.
func Text(r io.Reader) io.Reader { return &textReader{text: charset.NewReader(r)} }

type textReader struct {
	text    io.Reader
	checked bool
}

var errBinary = errors.New("it has zero bytes, like UTF-32 or UTF-16 without a byte-order mark: convert it to UTF-8 first (iconv -f UTF-16LE -t UTF-8)")

// Read implements [io.Reader].
func (t *textReader) Read(p []byte) (int, error) {
	n, err := t.text.Read(p)
	if !t.checked && charset.Binary(p[:n]) {
		return 0, errBinary
	}
	t.checked = t.checked || n > 0
	return n, err
}
