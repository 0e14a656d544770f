// SPDX-License-Identifier: Apache-2.0

package columnar

import (
	"encoding/json/jsontext"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// groupRows limits a row group, which the library holds in memory.
const groupRows = 1 << 19

// Write writes rows to out as one Parquet file. [Schemas.Fit] must have returned s for every row. A column that has had
// only nulls is left out, because its type is still unknown and a guess could conflict with later files. The
// compression is none, gzip or zstd; anything else means snappy.
func (s *Schema) Write(out io.Writer, rows iter.Seq[[]byte], compression string) error {
	columns := slices.DeleteFunc(s.Columns(), func(c Column) bool { return c.Type == "" })
	if len(columns) == 0 {
		columns = []Column{{Name: "value", Type: change.Text}} // a Parquet file needs at least one column
	}
	typed := newSchema(columns, s.declared)
	// Use version 1 pages with plain encoding, which every Parquet reader supports.
	w := parquet.NewWriter(out, typed.parquet(), parquet.Compression(codec(compression)), parquet.DataPageVersion(1),
		parquet.MaxRowsPerRowGroup(groupRows))

	const batchValues = 1 << 14
	var (
		members formats.Members
		values  values
		batch   []parquet.Row
		cells   = make([]parquet.Value, 0, batchValues+len(columns))
	)
	for text := range rows {
		row := cells[len(cells) : len(cells)+len(columns)]
		if err := typed.fill(row, text, &members, &values); err != nil {
			return err
		}
		if cells, batch = cells[:len(cells)+len(row)], append(batch, row); len(cells) >= batchValues {
			if _, err := w.WriteRows(batch); err != nil {
				return err
			}
			cells, batch = cells[:0], batch[:0]
			values.reset()
		}
	}
	if _, err := w.WriteRows(batch); err != nil {
		return err
	}
	return w.Close()
}

func (s *Schema) fill(row parquet.Row, text []byte, members *formats.Members, values *values) error {
	for i := range row {
		row[i] = parquet.Value{}.Level(0, 0, i)
	}
	return members.Each(text, func(name []byte, value jsontext.Value) error {
		if value.Kind() == 'n' {
			return nil
		}
		i, known := s.index[string(name)]
		cell, fits := values.of(&s.columns[i], value)
		if !known || !fits {
			return fmt.Errorf("the field %q does not fit its schema", name)
		}
		row[i] = cell.Level(0, 1, i)
		return nil
	})
}

func codec(name string) compress.Codec {
	switch name {
	case "none":
		return &parquet.Uncompressed
	case "gzip":
		return &parquet.Gzip
	case "zstd":
		return &parquet.Zstd
	}
	return &parquet.Snappy
}

func (s *Schema) parquet() *parquet.Schema {
	root := ordered{Group: parquet.Group{}}
	for _, c := range s.columns {
		root.Group[c.Name] = parquet.Optional(parquet.Encoded(c.node(), &parquet.Plain))
	}
	root.fields = root.Group.Fields()
	slices.SortFunc(root.fields, func(a, b parquet.Field) int { return s.index[a.Name()] - s.index[b.Name()] })
	return parquet.NewSchema("record", root)
}

// ordered is a Parquet group that keeps the order of its fields, whereas a [parquet.Group] sorts them by name.
type ordered struct {
	parquet.Group
	fields []parquet.Field
}

// Fields implements [parquet.Node].
func (o ordered) Fields() []parquet.Field { return o.fields }

func (c Column) node() parquet.Node {
	switch c.Type {
	case change.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case change.Int:
		return parquet.Int(64)
	case change.Float:
		return parquet.Leaf(parquet.DoubleType)
	case change.Decimal:
		if c.Precision <= narrowDecimal {
			return parquet.Decimal(c.Scale, c.Precision, parquet.Int64Type)
		}
		return parquet.Decimal(c.Scale, c.Precision, parquet.FixedLenByteArrayType(16))
	case change.Bytes:
		return parquet.Leaf(parquet.ByteArrayType)
	case change.JSON:
		return parquet.JSON()
	case change.Date:
		return parquet.Date()
	case change.Time:
		return parquet.TimeAdjusted(parquet.Microsecond, false)
	case change.Timestamp, change.Instant:
		return parquet.TimestampAdjusted(parquet.Microsecond, c.Type == change.Instant)
	default:
		return parquet.String()
	}
}
