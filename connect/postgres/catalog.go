// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A name is a schema-qualified table name.
type name struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
}

func (n name) String() string { return n.Schema + "." + n.Table }

// key returns a string that is unique for each name. The schema and table are quoted only if necessary.
func (n name) key() string {
	if strings.ContainsAny(n.Schema+n.Table, `."`) {
		return n.quoted()
	}
	return n.String()
}

func (n name) quoted() string { return identifier(n.Schema) + "." + identifier(n.Table) }

// A table is a table's description in the catalog.
type table struct {
	storage
	Partitioned bool
	Partitions  []storage // the partitions at all levels, sorted by OID
	Columns     []column  // the published columns
	Derived     []derived // generated columns that the source computes; empty if the publication has a column list
	Unsent      bool      // the table has generated columns that the publication lacks
	KeyID       uint32    // the OID of the primary key
	Attributes  int64     // changes whenever a column is altered
	Dropped     int       // the number of dropped columns
	Filled      []string  // the columns that were added with a value for the existing rows
	Labels      []string  // the labels of the columns' enum types, sorted by OID
	Fields      []string  // the fields of the columns' composite types
	Excluded    nameSet   // the columns that the options leave out
	Member      uint32    // the OID of the table's entry in the publication, or 0
}

// A storage describes one relation: a table or one of its partitions.
type storage struct {
	name
	OID      uint32
	File     uint32 // pg_class.relfilenode, which changes with a truncation or a rewrite
	Identity string // pg_class.relreplident
	// Key lists the columns of the replica identity's index, sorted by name. If there is no such index, Key lists the
	// columns of the primary key, provided that the primary key could serve as the replica identity.
	Key []string
}

const fullIdentity = "f"

type column struct {
	Name     string
	Number   int
	Type     uint32
	Modifier int32
}

// key returns the key columns of the table's events, or nil.
func (t *table) key() []string { return keyAmong(t.Key, t.Columns) }

// keyAmong returns key if columns contains all of it, and nil otherwise.
func keyAmong(key []string, columns []column) []string {
	for _, k := range key {
		if !slices.ContainsFunc(columns, func(c column) bool { return c.Name == k }) {
			return nil
		}
	}
	return key
}

// unidentified returns the relations (the table and its partitions) whose replica identity does not show which row was
// updated or deleted.
func (t *table) unidentified() (parts []storage) {
	key := t.key()
	for _, s := range t.parts() {
		if s.Identity != fullIdentity && (len(key) == 0 || !slices.Equal(s.Key, key)) {
			parts = append(parts, s)
		}
	}
	return parts
}

// readable reports whether the replication stream fully describes a published table's changes. A table without any
// replica identity also counts as readable, because the server rejects its updates and deletions.
func (t *table) readable() bool {
	return len(t.unidentified()) == 0 ||
		!slices.ContainsFunc(t.parts(), func(s storage) bool { return s.Identity == fullIdentity || len(s.Key) > 0 })
}

func (t *table) parts() []storage { return append([]storage{t.storage}, t.Partitions...) }

// selectFrom returns a query for some columns of the table. The query omits the rows of inheriting tables, which are
// captured separately.
func (t *table) selectFrom(columns []column) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = identifier(c.Name)
	}
	from := " FROM ONLY "
	if t.Partitioned {
		from = " FROM "
	}
	return "SELECT " + strings.Join(names, ", ") + from + t.quoted()
}

// storageFields is the SQL select list for the fields of a [storage], from pg_class with the alias c.
const storageFields = `
(SELECT nspname FROM pg_namespace WHERE oid = c.relnamespace) AS schema, c.relname AS table, c.oid::int8,
c.relfilenode::int8 AS file, c.relreplident AS identity,
ARRAY(SELECT attname FROM pg_index i JOIN pg_attribute ON attrelid = i.indrelid AND attnum = ANY (i.indkey[0:i.indnkeyatts - 1])
	WHERE i.indrelid = c.oid AND i.indimmediate
	AND CASE c.relreplident WHEN 'i' THEN i.indisreplident WHEN 'n' THEN false ELSE i.indisprimary END ORDER BY 1) AS key`

// describeQuery selects the fields of a [table]. It reads only catalog tables, so its result is consistent with its
// transaction's snapshot, and it never waits for a table lock.
const describeQuery = `
SELECT ` + storageFields + `, c.relkind = 'p' AS partitioned, r.oid::int8 AS member, a.*,
	(SELECT oid::int8 FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p') AS keyid,
	` + derivedField + `,
	(SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attisdropped) AS dropped,
	ARRAY(SELECT DISTINCT attname FROM pg_attribute WHERE attrelid = ANY (tree.oids) AND (atthasmissing OR attgenerated <> '') ORDER BY 1) AS filled,
	CASE WHEN c.relkind = 'p' THEN ARRAY(
		SELECT to_json(part) FROM (SELECT ` + storageFields + ` FROM pg_class c WHERE c.oid = ANY (tree.oids)) part
		WHERE part.oid <> c.oid::int8 ORDER BY part.oid) END AS partitions,
	ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = ANY (own.types) ORDER BY oid) AS labels,
	ARRAY(SELECT concat_ws(' ', attrelid, attnum, atttypid) FROM pg_type t JOIN pg_attribute ON attrelid = t.typrelid
		WHERE t.oid = ANY (own.types) AND attnum > 0 AND NOT attisdropped ORDER BY attrelid, attnum) AS fields
FROM pg_class c
LEFT JOIN pg_publication p ON p.pubname = {publication}
LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = c.oid,
LATERAL (SELECT sum(a.xmin::text::int8) AS attributes, bool_or(attgenerated <> '' AND NOT {sent}) AS unsent,
	json_agg(json_build_object('name', attname, 'number', attnum, 'type', atttypid::int8, 'modifier', atttypmod) ORDER BY attnum)
	FILTER (WHERE {sent}) AS columns
	FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a,
LATERAL (WITH RECURSIVE below(id) AS (SELECT c.oid UNION ALL SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = id WHERE c.relkind = 'p')
	SELECT array_agg(id) AS oids FROM below) tree,
LATERAL (WITH RECURSIVE used(id) AS (
	SELECT atttypid FROM pg_attribute WHERE attrelid = c.oid AND atttypid >= 16384
	UNION
	SELECT part FROM used JOIN pg_type t ON t.oid = id, LATERAL (VALUES (t.typelem), (t.typbasetype)
		UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid
		UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = t.oid) parts(part) WHERE part >= 16384)
	SELECT array_agg(id) AS types FROM used) own
WHERE c.oid = ANY ('{{oids}}'::oid[]) ORDER BY 1, 2`

// describe returns the tables with these OIDs that exist, sorted by name.
func (c *capture) describe(ctx context.Context, db *conn, oids ...uint32) ([]*table, error) {
	list := make([]string, len(oids))
	for i, oid := range oids {
		list[i] = strconv.FormatUint(uint64(oid), 10)
	}
	sent, listed := "(attgenerated = '')", "false"
	if c.server.Version >= version15 {
		listed = "r.prattrs IS NOT NULL"
	}
	switch {
	case c.server.Version >= version18:
		sent = "coalesce(attnum = ANY (r.prattrs), attgenerated = '' OR attgenerated = 's' AND p.pubgencols = 's', false)"
	case c.server.Version >= version15:
		sent = "(attgenerated = '' AND coalesce(attnum = ANY (r.prattrs), true))"
	}
	fill := strings.NewReplacer("{sent}", sent, "{listed}", listed, "{publication}", literal(c.Publication), "{oids}", strings.Join(list, ","))
	tables, err := query[*table](ctx, db, fill.Replace(describeQuery))
	if err != nil {
		return nil, fmt.Errorf("describe the tables: %w", err)
	}
	for _, t := range tables {
		c.exclude(t)
	}
	return tables, nil
}
