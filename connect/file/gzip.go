// SPDX-License-Identifier: Apache-2.0

package file

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"

	"github.com/millrace/millrace/internal/encoding/formats"
)

// member compresses text into one gzip member, to be appended to the file. A gzip file may consist of several members.
// It decompresses to their concatenation, and stays valid if it is truncated at the end of a member.
func (t *lockedFile) member(text []byte) ([]byte, error) {
	if _, err := t.head(0); err != nil || len(text) == 0 {
		return nil, err
	}
	return formats.Gzip(text), nil
}

// head returns up to the first n bytes of the file's uncompressed text.
func (t *lockedFile) head(n int64) ([]byte, error) {
	if !t.gzipped() || t.size == 0 {
		return t.read(0, min(t.size, n))
	}
	unzipped, err := gzip.NewReader(io.NewSectionReader(t.file, 0, t.size))
	if err != nil {
		return nil, fmt.Errorf("%s is not gzip-compressed, despite its name: %w", t.path, err)
	}
	return io.ReadAll(io.LimitReader(unzipped, n))
}
