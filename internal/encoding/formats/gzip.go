// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"

	"github.com/klauspost/compress/gzip"
)

// Gzip concatenates the pieces and compresses them into one gzip stream (a "member" in RFC 1952).
func Gzip(pieces ...[]byte) []byte {
	var out bytes.Buffer
	zip := gzip.NewWriter(&out)
	for _, piece := range pieces {
		_, _ = zip.Write(piece) // writes to a buffer never fail
	}
	_ = zip.Close() // likewise
	return out.Bytes()
}
