// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
)

// An entry is a table that could be captured.
type entry struct {
	name
	OID         uint32
	Parent      uint32 // the OID of the parent table, if this is a partition
	Partitioned bool
	Extension   bool // the table belongs to an extension
	Unlogged    bool // the write-ahead log has none of the table's changes
	Member      bool // the publication names the table
	Covered     bool // the publication covers all tables, or this table's whole schema
	ViaRoot     bool // the publication has publish_via_partition_root
	published   bool // the replication stream reports changes under this table's name
}

// ordinary reports whether the source may add the table to the publication. It may unless the table is a partition or
// part of an extension.
func (e entry) ordinary() bool { return e.Parent == 0 && !e.Extension }

// listQuery selects the fields of an [entry] for each table. It avoids pg_publication_tables, which waits for table
// locks in some versions.
const listQuery = `
SELECT n.nspname AS schema, c.relname AS table, c.oid::int8, c.relkind = 'p' AS partitioned, p.pubviaroot AS viaroot,
	c.relpersistence = 'u' AND c.relkind = 'r' AS unlogged,
	(SELECT inhparent::int8 FROM pg_inherits WHERE inhrelid = c.oid AND c.relispartition) AS parent,
	c.oid IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e') AS extension,
	EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid) AS member,
	p.puballtables OR %s AS covered
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_publication p ON p.pubname = %s
WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND c.oid >= 16384 AND n.nspname <> 'information_schema'
ORDER BY 1, 2`

// list returns the database's tables, sorted by name, except the unlogged ones. If the options select an unlogged
// table, list returns an error or logs a warning, depending on "unlogged.tables".
func (c *capture) list(ctx context.Context, db *conn) ([]entry, error) {
	inSchema := "false"
	if c.server.Version >= version15 {
		inSchema = "EXISTS (SELECT FROM pg_publication_namespace WHERE pnpubid = p.oid AND pnnspid = n.oid)"
	}
	entries, err := query[entry](ctx, db, fmt.Sprintf(listQuery, inSchema, literal(c.Publication)))
	if err != nil {
		return nil, fmt.Errorf("list the tables: %w", err)
	}
	byOID := make(map[uint32]*entry, len(entries))
	for i := range entries {
		byOID[entries[i].OID] = &entries[i]
	}
	for i, e := range entries {
		own, inherited := e.Member || e.Covered, false
		for up := byOID[e.Parent]; up != nil; up = byOID[up.Parent] {
			inherited = inherited || up.Member || up.Covered
		}
		if e.ViaRoot {
			entries[i].published = own && !inherited
		} else {
			entries[i].published = (own || inherited) && !e.Partitioned
		}
	}
	for _, e := range entries {
		if e.Unlogged && c.wants(e, byOID) {
			if c.Unlogged == "fail" {
				return nil, fmt.Errorf("the table %v is unlogged, so its changes can't be read: run ALTER TABLE %s SET LOGGED, exclude it, or set unlogged.tables=skip", e.name, e.quoted())
			}
			c.warn(e.name, "the table is unlogged, and its changes are left out")
		}
	}
	return slices.DeleteFunc(entries, func(e entry) bool { return e.Unlogged }), nil
}

// wants reports whether the options and the publication select a table, or any partitioned table that it is a partition
// of.
func (c *capture) wants(e entry, byOID map[uint32]*entry) bool {
	for up := &e; up != nil; up = byOID[up.Parent] {
		if c.manages(*up) || !c.managed && up.published && c.includes(up.name) {
			return true
		}
	}
	return false
}
