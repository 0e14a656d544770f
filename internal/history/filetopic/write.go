// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// A rowSource passes the rows of a file to visit, until that fails. It may be called several times.
type rowSource func(visit func(row []byte) error) error

// write writes rows in the output's format.
func (out *output) write(w io.Writer, rows rowSource) (err error) {
	if strings.HasSuffix(strings.ToLower(out.Path), ".gz") {
		zip := gzip.NewWriter(w)
		defer func() { err = errors.Join(err, zip.Close()) }()
		w = zip
	}
	buffer := bufio.NewWriterSize(w, 256<<10)
	switch out.Format {
	case formats.CSV:
		err = out.writeCSV(buffer, rows)
	case formats.JSON:
		err = writeArray(buffer, rows)
	case parquet:
		err = out.writeParquet(buffer, rows)
	default:
		err = rows(func(row []byte) error {
			_, _ = buffer.Write(row) // the next write returns the error too
			return buffer.WriteByte('\n')
		})
	}
	if err != nil {
		return err
	}
	return buffer.Flush()
}

func writeArray(w *bufio.Writer, rows rowSource) error {
	_ = w.WriteByte('[') // Flush returns the errors of all writes
	before := "\n"
	err := rows(func(row []byte) error {
		_, _ = w.WriteString(before)
		before = ",\n"
		_, err := w.Write(row)
		return err
	})
	_, _ = w.WriteString("\n]\n")
	return err
}

// writeCSV reads the rows twice, because the header needs the columns of all of them.
func (out *output) writeCSV(w *bufio.Writer, rows rowSource) error {
	csv := formats.CSVWriter{Formulas: out.Formulas}
	if csv.Separator, _ = formats.ParseSeparator(out.Separator); csv.Separator == 0 { // Check has validated it
		if csv.Separator = ','; strings.Contains(strings.ToLower(filepath.Base(out.Path)), ".tsv") {
			csv.Separator = '\t'
		}
	}
	for _, name := range out.columns() {
		csv.AddColumn(name)
	}
	err := rows(func(row []byte) error {
		if csv.AddFields(row); len(csv.Columns()) > mostColumns {
			return fmt.Errorf("its rows have more than %d different columns: write JSON lines", mostColumns)
		}
		return nil
	})
	if err != nil || len(csv.Columns()) == 0 {
		return err
	}
	line := csv.AppendHeader(nil)
	_, _ = w.Write(line) // the next write returns the error too
	return rows(func(row []byte) (err error) {
		if line, err = csv.AppendRow(line[:0], row); err == nil {
			_, err = w.Write(line)
		}
		return err
	})
}

var errStopped = errors.New("stopped")

// writeParquet reads the rows twice, because the schema must fit all of them.
func (out *output) writeParquet(w io.Writer, rows rowSource) error {
	schemas := formats.ParquetCodec.NewSchemas()
	var schema fileopt.Schema
	fit := func(row []byte) (err error) {
		schema, err = schemas.Fit(out.Topic, nil, row)
		return err
	}
	err := errors.Join(fit([]byte("{}")), rows(fit))
	if err != nil {
		return err
	}
	failed := schema.Write(w, func(yield func([]byte) bool) {
		err = rows(func(row []byte) error {
			if !yield(bytes.Clone(row)) { // the writer keeps a batch of rows
				return errStopped
			}
			return nil
		})
	}, "snappy")
	return cmp.Or(failed, err)
}
