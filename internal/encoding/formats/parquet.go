// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"io"
	"iter"

	"github.com/millrace/millrace/connect/fileopt"
)

// A Codec reads and writes Parquet.
type Codec struct {
	fileopt.Parquet
	// Rows yields the rows of a file as JSON objects. An error ends the sequence.
	Rows func(in io.ReaderAt, size int64) iter.Seq2[[]byte, error]
}

// ParquetCodec is nil unless the program imports connect/s3/parquet.
var ParquetCodec *Codec
