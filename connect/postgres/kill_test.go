// SPDX-License-Identifier: Apache-2.0

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestACopyIsEqualAfterKillsOfWorkerAndServers(t *testing.T) {
	t.Parallel()
	rnd, broker := testkit.Rand(t), connecttest.Broker(t)
	origin, target := connecttest.Postgres(t, oddSettings...), connecttest.Postgres(t)
	from, to := origin.URL("postgres"), target.URL("postgres")
	columns, values := sampleTable()
	must(t, to, ownTypes)
	must(t, from, ownTypes+parted+`
		CREATE TABLE every (id int PRIMARY KEY, n int, `+columns+`); CREATE TABLE bag (LIKE every);
		CREATE TABLE docs (id int PRIMARY KEY, n int, body text); CREATE TABLE shifting (id int PRIMARY KEY, n int, a int);
		CREATE TABLE ledger (id serial PRIMARY KEY, n int); INSERT INTO ledger (n) SELECT generate_series(1, 2000);
		INSERT INTO every VALUES (0, 0, `+values+`); INSERT INTO bag TABLE every`)
	worker := connecttest.Worker(t, broker.Addr, map[string]map[string]string{
		"in":  {"connector.class": "postgres", "url": from, "topic.prefix": "db", "schema.poll.interval.ms": "100", "topic.creation.default.partitions": "3"},
		"out": {"connector.class": "sql", "url": to, "topics.regex": `db\..*`, "table.name.format": "${table}", "tasks.max": "2"},
	})

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var done atomic.Int64
	defer wg.Wait()
	defer stop()
	for range 2 {
		own := rand.New(rand.NewPCG(rnd.Uint64(), 0))
		wg.Go(func() { load(ctx, t, from, func() string { return statement(own, values) }, &done) })
	}
	work := func(statements int) {
		goal := done.Load() + int64(statements)
		connecttest.Await(t, "the load", func() error { return map[bool]error{true: errors.New("it is slow")}[done.Load() < goal] })
	}
	victims := []*connecttest.Process{worker, origin.Process, worker, target.Process}
	for round := range map[bool]int{false: len(victims), true: 40}[testkit.Long()] {
		if round%3 == 0 { // in the other rounds, the kill may hit a recovery
			id := must(t, from, "INSERT INTO ledger (n) VALUES (0) RETURNING id")[0]
			connecttest.Await(t, "a row in the copy", func() error {
				_, err := try(to, "SELECT 1 / count(*) FROM ledger WHERE id = "+id)
				return err
			})
		}
		work(1 + rnd.IntN(150))
		victim := victims[round%len(victims)]
		victim.Kill()
		victim.Start()
	}
	work(50)
	stop()
	wg.Wait()

	tables := must(t, from, "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition")
	connecttest.Await(t, "equal databases", func() error {
		for _, table := range tables {
			want, err1 := dump(from, table)
			got, err2 := dump(to, table)
			if diff := cmp.Diff(want, got); diff != "" || errors.Join(err1, err2) != nil {
				return errors.Join(err1, err2, fmt.Errorf("%s, -origin +copy:\n%.3000s", table, diff))
			}
		}
		return nil
	})
	// The copy would hide a repeated change.
	created := map[string]bool{}
	for _, r := range broker.Records("db.public.ledger") {
		if !strings.Contains(string(r.Value), `"op":"c"`) {
			continue
		} else if created[string(r.Key)] {
			t.Errorf("the row %s of the ledger was created twice", r.Key)
		}
		created[string(r.Key)] = true
	}
	t.Logf("%d statements; %d rows of the ledger came as changes", done.Load(), len(created))
}

// dump returns a table's columns and rows as text.
func dump(url, table string) ([]string, error) {
	of := " ORDER BY attname) FROM pg_attribute WHERE attrelid = '" + table + "'::regclass AND attnum > 0 AND NOT attisdropped"
	names, err := try(url, "SELECT string_agg(attname, ','"+of)
	if err != nil {
		return nil, err
	}
	rows, err := try(url, `SET DateStyle = ISO; SET TimeZone = UTC; SET IntervalStyle = postgres; SET bytea_output = hex; SET extra_float_digits = 3;
		SELECT ROW(`+names[0]+`)::text FROM `+table)
	slices.Sort(rows)
	return append(names, rows...), err
}

// load runs statements until ctx ends, and connects again whenever the server was killed.
func load(ctx context.Context, t *testing.T, url string, next func() string, done *atomic.Int64) {
	var db *pgconn.PgConn
	for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
		if db == nil || db.IsClosed() {
			db, _ = pgconn.Connect(ctx, url)
			continue
		}
		sql := next()
		err := db.Exec(context.Background(), sql).Close()
		if e, ok := errors.AsType[*pgconn.PgError](err); err == nil {
			done.Add(1)
		} else if ok && e.Severity == "ERROR" && !slices.Contains(collisions, e.Code) {
			t.Errorf("%.200s: %v", sql, err)
		}
	}
	if db != nil {
		_ = db.Close(context.Background())
	}
}

// collisions are the errors of random statements: a key, column or table is there already or is missing; a deadlock.
var collisions = []string{"23502", "23505", "23514", "42701", "42703", "42704", "42P01", "42P07", "42P16", "40P01", "40001"}

func statement(rnd *rand.Rand, values string) string {
	pick := func(among ...string) string { return among[rnd.IntN(len(among))] }
	sql := pick(
		"INSERT INTO ledger (n) VALUES ($1), ($2)",
		"INSERT INTO "+pick("every", "bag")+" VALUES ($1, $2, "+values+")",
		"INSERT INTO $T (id, n) VALUES ($1, NULL)",
		"INSERT INTO docs VALUES ($1, 0, "+large+")",
		"INSERT INTO shifting (id, n) VALUES ($1, $2)",
		"INSERT INTO parted VALUES ($1, 'p$2')",
		"UPDATE $T SET n = $1 WHERE id % 5 = $2 % 5",
		"UPDATE "+pick("$T", "docs", "parted")+" SET id = $1 WHERE id = $2",
		"DELETE FROM "+pick("$T", "parted")+" WHERE id = $1",
	)
	if rnd.IntN(12) == 0 {
		sql = pick(
			"TRUNCATE "+pick("$T", "parted", "low"),
			"ALTER TABLE $T ADD "+pick("a", "b")+" int DEFAULT "+pick("$1", "random() * 100"),
			"ALTER TABLE $T DROP "+pick("a", "b"),
			"ALTER TABLE $T RENAME "+pick("a TO b", "b TO a"),
			"ALTER TABLE $T ALTER a DROP DEFAULT, ALTER a TYPE "+pick("text USING 'x' || id", "int USING id + $1", "bool USING id > $1"),
			"ALTER TABLE shifting REPLICA IDENTITY FULL, DROP CONSTRAINT shifting_pkey",
			"ALTER TABLE shifting ADD PRIMARY KEY "+pick("(id)", "(id, n)"),
			"DROP TABLE IF EXISTS fresh; CREATE TABLE fresh AS SELECT id, n, $1 AS v$2 FROM docs",
		)
	}
	return strings.NewReplacer("$T", pick("every", "bag", "docs", "shifting", "shifting"), "$1", fmt.Sprint(rnd.IntN(20)), "$2", fmt.Sprint(rnd.IntN(20))).Replace(sql)
}
