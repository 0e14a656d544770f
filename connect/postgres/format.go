// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/connect/change"
)

const moneyOID = 790

// A format turns the values of a table from PostgreSQL's text format into JSON. Snapshots and the replication stream
// both use it.
type format struct {
	events     *change.Table
	types      []baseType
	moneyScale int
	scratch    []byte
}

// A baseType is the type of a column, or the base type of its domain.
type baseType struct {
	OID        uint32
	Native     string
	changeType change.Type
}

// typesQuery returns the [baseType] of each given pair of type OID and type modifier. A dropped type is reported as
// text.
const typesQuery = `
WITH RECURSIVE chain(place, depth, id, modifier) AS (
	SELECT place, 0, id, modifier FROM unnest('{%s}'::oid[], '{%s}'::int[]) WITH ORDINALITY AS c(id, modifier, place)
	UNION ALL
	SELECT place, depth + 1, typbasetype, typtypmod FROM chain JOIN pg_type ON oid = id AND typtype = 'd')
SELECT DISTINCT ON (place) id::int8 AS oid, coalesce((SELECT format_type(id, modifier) FROM pg_type WHERE oid = id), 'text') AS native
FROM chain ORDER BY place, depth DESC`

func (c *capture) origin(n name) change.Origin {
	return change.Origin{Connector: "postgresql", Name: c.Prefix, Database: c.server.Database, Schema: n.Schema, Table: n.Table}
}

func (c *capture) formatOf(ctx context.Context, n name, columns []column, key []string) (*format, error) {
	if err := checkKey(n, columns, key); err != nil {
		return nil, err
	}
	var oids, modifiers []string
	for _, col := range columns {
		oids, modifiers = append(oids, fmt.Sprint(col.Type)), append(modifiers, fmt.Sprint(col.Modifier))
	}
	types, err := query[baseType](ctx, c.db, fmt.Sprintf(typesQuery, strings.Join(oids, ","), strings.Join(modifiers, ",")))
	if err != nil {
		return nil, fmt.Errorf("read the types of %v: %w", n, err)
	}
	described := make([]change.Column, len(columns))
	for i, col := range columns {
		types[i].changeType = changeTypeOf(types[i].OID)
		described[i] = change.Column{Name: col.Name, Type: types[i].changeType, Native: types[i].Native, Key: slices.Contains(key, col.Name)}
	}
	return &format{events: change.NewTable(c.origin(n), described), types: types, moneyScale: c.server.MoneyScale}, nil
}

func changeTypeOf(oid uint32) change.Type {
	switch oid {
	case pgtype.BoolOID:
		return change.Bool
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.OIDOID:
		return change.Int
	case pgtype.Float4OID, pgtype.Float8OID:
		return change.Float
	case pgtype.NumericOID, moneyOID:
		return change.Decimal
	case pgtype.ByteaOID:
		return change.Bytes
	case pgtype.JSONOID, pgtype.JSONBOID:
		return change.JSON
	case pgtype.DateOID:
		return change.Date
	case pgtype.TimeOID:
		return change.Time
	case pgtype.TimestampOID:
		return change.Timestamp
	case pgtype.TimestamptzOID:
		return change.Instant
	}
	return change.Text
}

// add adds the value of column i to a row. A nil text is NULL.
func (f *format) add(row *change.Row, i int, text []byte) {
	if text == nil {
		row.Null()
		return
	}
	switch t := &f.types[i]; t.changeType {
	case change.Bool:
		row.Bool(string(text) == "t")
	case change.Int, change.Float, change.Decimal:
		if t.OID == moneyOID {
			f.scratch = appendMoney(f.scratch[:0], text, f.moneyScale)
			text = f.scratch
		}
		row.Number(text)
	case change.Bytes:
		f.scratch, _ = hex.AppendDecode(f.scratch[:0], bytes.TrimPrefix(text, []byte(`\x`))) // bytea_output is hex
		row.Bytes(f.scratch)
	case change.Timestamp, change.Instant:
		f.scratch = appendTimestamp(f.scratch[:0], text)
		row.Text(f.scratch)
	default:
		row.Text(text)
	}
}

// appendTimestamp appends a time in the form of RFC 3339. Infinity, and a year before 1 or after 9999, stay as they are.
func appendTimestamp(dst, text []byte) []byte {
	const date = len("2006-01-02")
	if len(text) <= date || text[date] != ' ' || bytes.HasSuffix(text, []byte(" BC")) {
		return append(dst, text...)
	}
	clock, zoned := bytes.CutSuffix(text[date+1:], []byte("+00"))
	dst = append(append(append(dst, text[:date]...), 'T'), clock...)
	if zoned {
		dst = append(dst, 'Z')
	}
	return dst
}

// appendMoney appends a value of type money as a plain number, with scale digits after the point. It keeps only the
// digits and the sign, because the other symbols depend on lc_monetary. The session can't simply set lc_monetary to
// "C", because that would change the scale of the stored values.
func appendMoney(dst, text []byte, scale int) []byte {
	if bytes.ContainsAny(text, "-(\u2212") {
		dst = append(dst, '-')
	}
	first := len(dst)
	for _, b := range text {
		if '0' <= b && b <= '9' {
			dst = append(dst, b)
		}
	}
	if scale == 0 || len(dst)-first <= scale {
		return dst
	}
	return slices.Insert(dst, len(dst)-scale, '.')
}
