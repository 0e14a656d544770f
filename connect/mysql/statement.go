// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"
)

// A verb is the kind of a statement.
type verb int

const (
	other verb = iota
	commit
	rollback
	savepoint
	rollbackTo
	xaEnd
	xaCommit
	xaRollback

	// The following verbs affect tables.
	create
	createIfMissing
	drop
	amend    // adds a foreign key, or columns that are NULL in all rows
	redefine // changes the columns, key or name, or changes rows by altering partitions
	truncate
	write    // INSERT, UPDATE or the like, logged as SQL instead of as rows
	incident // the server reports that its log lacks changes
)

// A statement is a logged statement, reduced to the parts that the connector needs.
type statement struct {
	verb   verb
	tables []name
	id     string // the name of a savepoint, or the id of an XA transaction
	begins bool   // it starts a transaction
}

// statement parses a query event of the binary log, using the character set and SQL mode of the session that ran the
// query.
func (s *server) statement(e *replication.QueryEvent) (statement, error) {
	if string(e.Query) == "BEGIN" {
		return statement{begins: true}, nil
	}
	escapes, collation := session(e.StatusVars)
	sql := e.Query
	if collation != 0 && slices.ContainsFunc(sql, func(c byte) bool { return c >= 0x80 }) {
		set, err := s.charsetOf(collation)
		if err == nil {
			sql, err = s.charset(set).toUTF8(sql)
		}
		if err != nil {
			return statement{}, err
		}
	}
	parsed := parse(split(string(sql), escapes), string(e.Schema))
	for i, n := range parsed.tables {
		parsed.tables[i] = s.fold(n)
	}
	return parsed, nil
}

// loadStatement parses a raw LOAD DATA event. Its body is that of a query event, with 13 extra bytes inserted at offset
// 13.
func (s *server) loadStatement(raw []byte) (statement, error) {
	body := raw[replication.EventHeaderSize:]
	if len(body) < 26 || len(body) <= 26+int(body[8])+int(binary.LittleEndian.Uint16(body[11:])) {
		return statement{}, errors.New("malformed event of LOAD DATA")
	}
	var e replication.QueryEvent
	if err := e.Decode(slices.Concat(body[:13], body[26:])); err != nil {
		return statement{}, err
	}
	return s.statement(&e)
}

// session reads two settings from the status variables of a query event: whether backslash escapes are enabled, and the
// client's collation.
func session(vars []byte) (escapes bool, collation uint64) {
	const flags, sqlMode, autoIncrement, charsets, catalog, noBackslashEscapes = 0, 1, 3, 4, 6, 1 << 20
	escapes = true
	for len(vars) >= 5 {
		size := 4
		switch key := vars[0]; {
		case key == charsets:
			return escapes, uint64(binary.LittleEndian.Uint16(vars[1:]))
		case key == sqlMode:
			escapes, size = binary.LittleEndian.Uint32(vars[1:])&noBackslashEscapes == 0, 8
		case key == catalog:
			size = 1 + int(vars[1])
		case key != flags && key != autoIncrement:
			return escapes, 0
		}
		vars = vars[min(1+size, len(vars)):]
	}
	return escapes, 0
}

// parse parses a statement that the server has accepted. database is the session's default database.
func parse(t tokens, database string) statement {
	if t.take("SET", "STATEMENT") {
		t.seek("FOR")
	}
	switch {
	case t.take("BEGIN"), t.take("XA", "START"):
		return statement{begins: true}
	case t.take("COMMIT"):
		return statement{verb: commit}
	case t.take("SAVEPOINT"):
		return statement{verb: savepoint, id: strings.ToLower(t.next())}
	case t.take("ROLLBACK", "TO"):
		return statement{verb: rollbackTo, id: strings.ToLower(t.next())}
	case t.take("ROLLBACK"):
		return statement{verb: rollback}
	case t.take("XA"):
		return parseXA(t)
	case t.take("CREATE"):
		return parseCreate(t, database)
	case t.take("DROP"):
		return parseDrop(t, database)
	case t.take("ALTER"):
		return parseAlter(t, database)
	case t.take("RENAME", "TABLE"), t.take("RENAME", "TABLES"):
		t.take("IF", "EXISTS")
		s := statement{verb: redefine}
		for _, pair := range t.clauses() {
			s.tables = append(s.tables, pair.name(database))
			pair.seek("TO")
			s.tables = append(s.tables, pair.name(database))
		}
		return s
	case t.take("TRUNCATE"):
		t.take("TABLE")
		return statement{verb: truncate, tables: []name{t.name(database)}}
	}
	return parseWrite(t, database)
}

func parseXA(t tokens) (s statement) {
	s.verb = map[string]verb{"END": xaEnd, "COMMIT": xaCommit, "ROLLBACK": xaRollback}[t.next()] // the server generates these, in upper case
	for len(t) > 0 && !t.take("ONE", "PHASE") {
		s.id += strings.ToLower(t.next())
	}
	return s
}

func parseCreate(t tokens, database string) statement {
	replaces := t.take("OR", "REPLACE")
	switch {
	case t.take("TABLE"):
		s := statement{verb: create, begins: t.has("START", "TRANSACTION")}
		if t.take("IF", "NOT", "EXISTS") {
			s.verb = createIfMissing
		}
		s.tables = []name{t.name(database)}
		return s
	case replaces && t.takeAny("DATABASE", "SCHEMA"):
		return statement{verb: drop, tables: []name{{Database: t.next()}}}
	}
	return statement{}
}

func parseDrop(t tokens, database string) (s statement) {
	switch {
	case t.takeAny("TABLE", "TABLES"):
		t.take("IF", "EXISTS")
		for _, one := range t.clauses() {
			s.verb, s.tables = drop, append(s.tables, one.name(database))
		}
	case t.takeAny("DATABASE", "SCHEMA"):
		t.take("IF", "EXISTS")
		s.verb, s.tables = drop, []name{{Database: t.next()}}
	case t.take("INDEX"):
		t.take("IF", "EXISTS")
		if strings.EqualFold(t.next(), "PRIMARY") && t.seek("ON") {
			s.verb, s.tables = redefine, []name{t.name(database)}
		}
	}
	return s
}

func parseAlter(t tokens, database string) statement {
	t.take("ONLINE")
	ignores := t.take("IGNORE") // IGNORE deletes the rows that violate a new index
	t.take("ONLINE")
	if !t.take("TABLE") {
		return statement{}
	}
	t.take("IF", "EXISTS")
	s := statement{tables: []name{t.name(database)}}
	if t.take("WAIT") {
		t.next()
	}
	t.take("NOWAIT")
	// Reorganizing LIST partitions deletes the rows that the new value lists leave out.
	relists := t.has("REORGANIZE", "PARTITION") && t.has("VALUES", "IN")
	for _, clause := range t.clauses() {
		switch {
		case ignores || relists || !keepsRows(clause) && !addsNulls(clause):
			s.verb = redefine
		case !keepsRows(clause) || clause.has("REFERENCES"):
			s.verb = max(s.verb, amend)
		}
		renames := clause.take("RENAME") && !clause.takeAny("COLUMN", "INDEX", "KEY")
		if renames {
			clause.takeAny("TO", "AS", "=")
		}
		if renames || clause.seek("TABLE") { // EXCHANGE PARTITION and CONVERT name a second table
			s.tables = append(s.tables, clause.name(database))
		}
	}
	return s
}

// keepsRows reports whether a clause of ALTER TABLE is known to leave rows, columns and primary key as they are.
func keepsRows(t tokens) bool {
	if slices.ContainsFunc(t, func(one token) bool { return strings.EqualFold(one.text, "PRIMARY") }) {
		return false
	}
	switch {
	case t.take("ADD"):
		return t.takeAny("INDEX", "KEY", "UNIQUE", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK", "CONSTRAINT", "PARTITION")
	case t.take("DROP"):
		return t.takeAny("INDEX", "KEY", "FOREIGN", "CHECK", "CONSTRAINT")
	case t.take("RENAME"):
		return t.takeAny("INDEX", "KEY")
	case t.take("ENGINE"):
		t.take("=")
		return strings.EqualFold(t.next(), "InnoDB")
	}
	return len(t) == 0 || t.takeAny("ALTER", "ALGORITHM", "LOCK", "FORCE", "COMMENT", "AUTO_INCREMENT", "ENABLE", "DISABLE", "ROW_FORMAT",
		"KEY_BLOCK_SIZE", "DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "STATS_PERSISTENT", "STATS_AUTO_RECALC", "STATS_SAMPLE_PAGES",
		"ANALYZE", "OPTIMIZE", "REBUILD", "REORGANIZE", "COALESCE", "PARTITION", "REMOVE")
}

// addsNulls reports whether a clause of ALTER TABLE is known to add columns that are NULL in all rows. A TIMESTAMP
// column does not count, because it may get a default that the statement does not show.
func addsNulls(t tokens) bool {
	if !t.take("ADD") {
		return false
	}
	for len(t) > 0 {
		switch {
		case t.take("IF", "NOT", "EXISTS"), t.take("DEFAULT", "NULL"):
		case t.takeAny("DEFAULT", "NOT", "AS", "AUTO_INCREMENT", "SERIAL", "TIMESTAMP", "KEY", "PRIMARY", "PERIOD", "VERSIONING", "PARTITION", "UPDATE"):
			return false
		default:
			t.next()
		}
	}
	return true
}

// parseWrite returns the tables that a statement may write to. UPDATE and DELETE may join, so for them every name
// before WHERE counts as a table.
func parseWrite(t tokens, database string) statement {
	s := statement{verb: write}
	switch {
	case t.takeAny("INSERT", "REPLACE"), t.take("LOAD") && t.seek("INTO", "TABLE"):
		for t.takeAny("LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "IGNORE", "INTO") {
		}
		s.tables = []name{t.name(database)}
	case t.takeAny("UPDATE", "DELETE", "WITH"):
		for depth := 0; len(t) > 0 && (depth > 0 || !t.take("WHERE")); {
			if t.take("(") {
				depth++
			} else if t.take(")") {
				depth--
			} else if n := t.name(database); n.Table != "" {
				s.tables = append(s.tables, n)
			}
		}
	default:
		s.verb = other
	}
	return s
}
