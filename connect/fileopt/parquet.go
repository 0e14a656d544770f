// SPDX-License-Identifier: Apache-2.0

package fileopt

import (
	"encoding/json"
	"io"
	"iter"
)

// Parquet encodes Parquet files. Package connect/s3/parquet implements it, in a separate module, so that the main
// module does not depend on a Parquet library.
type Parquet interface {
	// NewSchemas returns an empty set of schemas. Each task calls it once.
	NewSchemas() Schemas
}

// Schemas tracks the current Parquet schema of each topic of a task.
type Schemas interface {
	// Fit returns the topic's schema, extended so that it can hold the given JSON row. If the row cannot share a file
	// with the earlier rows, Fit returns a different Schema than before. The parameter declared is the "columns" member
	// of a change event, or nil.
	Fit(topic string, declared, row []byte) (Schema, error)
	// Restore sets a topic's schema from a result of [Schema.Inferred], unless the topic already has a schema.
	Restore(topic string, inferred json.RawMessage) error
}

// A Schema describes the columns of one Parquet file.
type Schema interface {
	// Write encodes rows for which [Schemas.Fit] has returned this schema.
	Write(out io.Writer, rows iter.Seq[[]byte], compression string) error
	// Inferred returns the columns that were inferred from the rows, or nil if change events declared them.
	Inferred() json.RawMessage
}
