// SPDX-License-Identifier: Apache-2.0

package sqlcmd

import (
	"bufio"
	"database/sql/driver"
	"encoding/base64"
	"encoding/csv"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

// maxWidth is the widest that a column is padded to. A longer cell is printed whole.
const maxWidth = 60

// writeTable aligns columns. Unlike a [cli.Table], it does not hold the text of all rows in memory.
func writeTable(w *bufio.Writer, result *storesql.Result) error {
	cell := func(v driver.Value) string {
		if v == nil {
			return "NULL"
		}
		return cli.Clean(text(v))
	}
	head, widths, right := make([]driver.Value, len(result.Columns)), make([]int, len(result.Columns)), make([]bool, len(result.Columns))
	for i, name := range result.Columns {
		head[i], widths[i] = name, utf8.RuneCountInString(cell(name))
		for _, row := range result.Rows {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell(row[i])))
			switch row[i].(type) {
			case int64, float64:
				right[i] = true
			}
		}
	}
	line := func(row []driver.Value) error {
		due := 0 // spaces, which are left out at the end of a line
		for i, v := range row {
			c := cell(v)
			pad := max(min(widths[i], maxWidth)-utf8.RuneCountInString(c), 0)
			if right[i] {
				due, pad = due+pad, 0
			}
			if c != "" {
				_, _ = w.WriteString(strings.Repeat(" ", due) + c) // the next write returns the error
				due = 0
			}
			due += pad + 2
		}
		return w.WriteByte('\n')
	}
	err := line(head)
	for i := 0; err == nil && i < len(result.Rows); i++ {
		err = line(result.Rows[i])
	}
	return err
}

func writeCSV(w *bufio.Writer, result *storesql.Result) error {
	out, cells := csv.NewWriter(w), make([]string, len(result.Columns))
	err := out.Write(result.Columns)
	for _, row := range result.Rows {
		if err != nil {
			break
		}
		for i, v := range row {
			cells[i] = text(v)
		}
		if len(cells) == 1 && cells[0] == "" { // readers skip an empty line
			out.Flush()
			_, err = w.WriteString("\"\"\n")
		} else {
			err = out.Write(cells)
		}
	}
	out.Flush()
	return err
}

// text formats a value. NULL is empty.
func text(v driver.Value) string {
	switch v := v.(type) {
	case int64:
		return strconv.FormatInt(v, 10)
	case float64:
		return realText(v)
	case string:
		return v
	case []byte:
		return fmt.Sprintf("x'%x'", v)
	}
	return ""
}

// realText returns the shortest text that reads as the same real, in SQL and in JSON.
func realText(f float64) string {
	switch size := math.Abs(f); {
	case math.IsInf(f, 0):
		return strconv.Itoa(int(math.Copysign(9, f))) + "e999"
	case size >= 1e15 || size < 1e-6 && size != 0:
		return strconv.FormatFloat(f, 'e', -1, 64)
	case f == math.Trunc(f):
		return strconv.FormatFloat(f, 'f', 1, 64)
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}

// writeJSON writes an object for each row. A repeated column name gets a number, since readers would drop a column.
func writeJSON(w *bufio.Writer, result *storesql.Result) error {
	names, taken := make([][]byte, len(result.Columns)), map[string]bool{}
	for i, column := range result.Columns {
		name := column
		for n := 2; taken[name]; n++ {
			name = column + ":" + strconv.Itoa(n)
		}
		taken[name] = true
		names[i], _ = jsontext.AppendQuote(nil, name) // it replaces invalid UTF-8
	}
	var line []byte
	for _, row := range result.Rows {
		line = append(line[:0], '{')
		for i, v := range row {
			line = append(appendJSON(append(append(line, names[i]...), ':'), v), ',')
		}
		if _, err := w.Write(append(line[:len(line)-1], "}\n"...)); err != nil {
			return err
		}
	}
	return nil
}

// appendJSON writes blobs and invalid UTF-8 as the HTTP API does.
func appendJSON(dst []byte, v driver.Value) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case string:
		if !utf8.ValidString(v) {
			return appendJSON(dst, []byte(v))
		}
		dst, _ = jsontext.AppendQuote(dst, v) // it is valid
		return dst
	case []byte:
		return append(base64.StdEncoding.AppendEncode(append(dst, `{"$bytes":"`...), v), `"}`...)
	}
	return append(dst, text(v)...)
}
