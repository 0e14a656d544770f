// SPDX-License-Identifier: Apache-2.0

package columnar

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// Rows yields the rows of a Parquet file as JSON objects. The parameter from is the number of rows to skip. Each row is
// valid until the next one is yielded. An error ends the sequence.
func Rows(in io.ReaderAt, size, from int64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var t table
		defer t.close()
		err := guard(func() error { return t.open(in, size, from) })
		for err == nil {
			if err = guard(t.next); err == nil && !yield(t.text, nil) {
				return
			}
		}
		if !errors.Is(err, errEnd) {
			yield(nil, fmt.Errorf("it can't be read as Parquet: %w", err))
		}
	}
}

var errEnd = errors.New("no more rows")

// guard calls the function do and converts a panic to an error, because the Parquet library panics on some damaged
// files.
func guard(do func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("it is damaged: %v", cause)
		}
	}()
	return do()
}

// A table is a Parquet file that is being read.
type table struct {
	root    *node
	groups  []parquet.RowGroup // the row groups that are not open yet
	rows    parquet.Rows       // the reader of the open row group
	left    int64              // rows of the open group that are yet to be read
	skip    int64
	batch   []parquet.Row
	unread  []parquet.Row
	columns [][]parquet.Value // for each leaf column, the current row's values that are not yet written
	text    []byte
}

func (t *table) open(in io.ReaderAt, size, from int64) error {
	f, err := parquet.OpenFile(in, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true), parquet.ReadBufferSize(256<<10))
	if err != nil {
		return err
	}
	t.root, t.groups, t.skip, t.batch = nodeOf(f.Root()), f.RowGroups(), from, make([]parquet.Row, 64)
	for len(t.groups) > 0 && t.groups[0].NumRows() <= t.skip {
		t.groups, t.skip = t.groups[1:], t.skip-t.groups[0].NumRows()
	}
	return nil
}

func (t *table) close() {
	if t.rows != nil {
		_ = guard(t.rows.Close) // it was only read
		t.rows = nil
	}
}

func (t *table) next() error {
	for len(t.unread) == 0 {
		if err := t.readBatch(); err != nil {
			return err
		}
		skipped := min(t.skip, int64(len(t.unread)))
		t.unread, t.skip = t.unread[skipped:], t.skip-skipped
	}
	t.columns = t.columns[:0]
	t.unread[0].Range(func(_ int, values []parquet.Value) bool {
		t.columns = append(t.columns, values)
		return true
	})
	t.unread, t.text = t.unread[1:], t.text[:0]
	t.one(t.root)
	return nil
}

func (t *table) readBatch() error {
	for t.left <= 0 {
		if t.close(); len(t.groups) == 0 {
			return errEnd
		}
		t.rows, t.left, t.groups = t.groups[0].Rows(), t.groups[0].NumRows(), t.groups[1:]
	}
	n, err := t.rows.ReadRows(t.batch)
	t.unread, t.left = t.batch[:n], t.left-int64(n)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case t.left > 0 && (n == 0 || err != nil):
		return fmt.Errorf("a row group lacks %d rows", t.left)
	}
	return nil
}

// A node is a field of a schema, with its Parquet definition and repetition levels.
type node struct {
	name               []byte // the field's name as a JSON string, followed by a colon
	first, end         int    // the range of the leaf columns below this node
	defined, repeats   int
	optional, repeated bool
	shape              shape
	fields             []*node
	leaf               func(dst []byte, v parquet.Value) []byte
}

type shape int

const (
	asObject shape = iota
	asField        // write only the single field: for a list, or the group around a list element
	asMap          // write a JSON object: the single field is repeated, and has a key and a value
	asEntry
)

func nodeOf(c *parquet.Column) *node {
	name, _ := jsontext.AppendQuote(nil, c.Name()) // invalid UTF-8 is replaced
	n := &node{
		name: append(name, ':'), defined: c.MaxDefinitionLevel(), repeats: c.MaxRepetitionLevel(),
		optional: c.Optional(), repeated: c.Repeated(),
	}
	if c.Leaf() {
		n.first, n.end, n.leaf = c.Index(), c.Index()+1, leafOf(c.Type())
		return n
	}
	for _, field := range c.Columns() {
		n.fields = append(n.fields, nodeOf(field))
	}
	if len(n.fields) == 0 {
		return n
	}
	n.first, n.end = n.fields[0].first, n.fields[len(n.fields)-1].end
	if inner := n.fields[0]; len(n.fields) == 1 && inner.repeated {
		switch logical(c.Type()).(type) {
		case *format.ListType:
			// Old writers put no group around each list element. They name the repeated field "array" or "..._tuple".
			name := c.Columns()[0].Name()
			if n.shape = asField; len(inner.fields) == 1 && name != "array" && !strings.HasSuffix(name, "_tuple") {
				inner.shape = asField
			}
		case *format.MapType:
			if len(inner.fields) == 2 {
				n.shape, inner.shape = asMap, asEntry
			}
		}
	}
	return n
}

func logical(t parquet.Type) any {
	if l := t.LogicalType(); l != nil {
		return l.Value
	}
	return nil
}

// field appends the JSON of a node that may be null or repeated.
func (t *table) field(n *node) {
	switch {
	case n.repeated:
		t.all(n, '[', ']')
	case n.optional && t.absent(n):
		t.text = append(t.text, "null"...)
	default:
		t.one(n)
	}
}

// absent reports whether a node has no value at this point of the row. If so, it consumes the null that each of the
// node's columns holds for it.
func (t *table) absent(n *node) bool {
	if t.columns[n.first][0].DefinitionLevel() >= n.defined {
		return false
	}
	for i := n.first; i < n.end; i++ {
		t.columns[i] = t.columns[i][1:]
	}
	return true
}

func (t *table) all(n *node, open, shut byte) {
	t.text = append(t.text, open)
	if !t.absent(n) {
		for t.one(n); len(t.columns[n.first]) > 0 && t.columns[n.first][0].RepetitionLevel() == n.repeats; t.one(n) {
			t.text = append(t.text, ',')
		}
	}
	t.text = append(t.text, shut)
}

// one appends the JSON of a single value of a node.
func (t *table) one(n *node) {
	switch {
	case n.leaf != nil:
		t.text, t.columns[n.first] = n.leaf(t.text, t.columns[n.first][0]), t.columns[n.first][1:]
	case n.shape == asField:
		t.field(n.fields[0])
	case n.shape == asMap:
		t.all(n.fields[0], '{', '}')
	case n.shape == asEntry:
		start := len(t.text)
		if t.field(n.fields[0]); t.text[start] != '"' {
			t.text, _ = jsontext.AppendQuote(t.text[:start], string(t.text[start:])) // quote a key that is not a string
		}
		t.text = append(t.text, ':')
		t.field(n.fields[1])
	default:
		t.text = append(t.text, '{')
		for i, field := range n.fields {
			if i > 0 {
				t.text = append(t.text, ',')
			}
			t.text = append(t.text, field.name...)
			t.field(field)
		}
		t.text = append(t.text, '}')
	}
}
