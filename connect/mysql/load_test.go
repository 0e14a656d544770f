// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
)

// A load changes the rows and definitions of some tables at random. Its statements may fail: a key is taken, a column
// is gone, the server is down.
type load struct {
	db      *session
	random  *rand.Rand
	samples []sample
}

func newLoad(db *session, random *rand.Rand) *load {
	l := &load{db, rand.New(rand.NewPCG(random.Uint64(), 0)), samples(db.server.MariaDB)}
	db.exec("CREATE TABLE types (id int PRIMARY KEY, "+sampleColumns(l.samples)+")",
		"CREATE TABLE keyless (id int, v varchar(20), f float)",
		"CREATE TABLE pairs (id int, k varchar(9) DEFAULT 'a', v varchar(20), PRIMARY KEY (k, id))",
		"CREATE TABLE shifting (id int NOT NULL PRIMARY KEY, v varchar(20))")
	return l
}

// another returns a load of the same tables, for another goroutine.
func (l *load) another(random *rand.Rand) *load {
	return &load{l.db, rand.New(rand.NewPCG(random.Uint64(), 0)), l.samples}
}

func (l *load) steps(count int) {
	for range count {
		l.step()
	}
}

func (l *load) step() {
	ctx := context.Background()
	c, err := l.db.server.db.Conn(ctx)
	if err != nil {
		return
	}
	defer c.Close()
	statements := []string{"USE " + l.db.name, "SET time_zone = '+02:00'"}
	if l.random.IntN(12) == 0 {
		statements = append(statements, l.definition())
	} else {
		statements = append(statements, "BEGIN", l.write(), l.write(), l.write(), l.pick("COMMIT", "COMMIT", "COMMIT", "ROLLBACK"))
	}
	for _, statement := range statements {
		_, _ = c.ExecContext(ctx, statement)
	}
}

func (l *load) pick(choices ...string) string { return choices[l.random.IntN(len(choices))] }

func (l *load) write() string {
	row, _ := sampleRow(l.samples, l.random.IntN(4))
	return strings.NewReplacer(
		"$t", l.pick("keyless", "pairs", "shifting"), "$id", fmt.Sprint(l.random.IntN(20)), "$other", fmt.Sprint(l.random.IntN(20)),
		"$v", l.pick("'a'", "'A'", "'a '", "'é😀'", "NULL"), "$row", row,
	).Replace(l.pick(
		"INSERT INTO $t (id, v) VALUES ($id, $v), ($other, $v)", "REPLACE INTO $t (id, v) VALUES ($id, $v)", "REPLACE INTO $t (id) VALUES ($id)",
		"UPDATE $t SET v = $v WHERE id > $id LIMIT 3", "UPDATE $t SET id = $other WHERE id = $id LIMIT 1", "DELETE FROM $t WHERE id = $id LIMIT 1",
		"UPDATE pairs SET k = $v WHERE id = $id", "UPDATE keyless SET f = id / 7 WHERE id < $id",
		"REPLACE INTO types VALUES ($id, $row)", "UPDATE types SET id = $other WHERE id = $id", "DELETE FROM types WHERE id = $id",
	))
}

func (l *load) definition() string {
	return strings.ReplaceAll(l.pick(
		"TRUNCATE "+l.pick("types", "keyless", "pairs", "shifting"),
		"ALTER TABLE shifting ADD $c int DEFAULT 7 FIRST", "ALTER TABLE shifting ADD $c decimal(5,2) DEFAULT 1.5", "ALTER TABLE shifting DROP $c",
		"ALTER TABLE shifting MODIFY $c varchar(30)", "ALTER TABLE shifting RENAME COLUMN $c TO "+l.pick("x", "y"),
		"ALTER TABLE shifting "+l.pick("DROP PRIMARY KEY", "ADD PRIMARY KEY (id)"), "ALTER TABLE pairs ADD INDEX i (v)",
		"RENAME TABLE pairs TO swap, shifting TO pairs, swap TO shifting",
		l.pick("DROP TABLE brief", "CREATE TABLE brief SELECT * FROM shifting"), "FLUSH BINARY LOGS",
	), "$c", l.pick("x", "y"))
}
