// SPDX-License-Identifier: Apache-2.0

package storesql_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

// canned answers requests by their path, without the query.
type canned map[string]string

func (c canned) Open(_ context.Context, path string) (io.ReadCloser, error) {
	path, _, _ = strings.Cut(path, "?")
	if body, ok := c[path]; ok {
		return io.NopCloser(strings.NewReader(body)), nil
	}
	return nil, errors.New("not found")
}

// oneStore has the store t, with more members of its description, and the lines of its rows.
func oneStore(members string, lines ...string) canned {
	return canned{
		"/api/stores":        `[{"name":"t","kind":"keyvalue","queryable":true` + members + `}]`,
		"/api/stores/t/rows": strings.Join(lines, "\n"),
	}
}

// squares has the stores a and b, which map each key below n to {"n": key, "text": "key"}. It counts what it sends.
type squares struct{ n, rows, requests int }

func (s *squares) Open(_ context.Context, path string) (io.ReadCloser, error) {
	u, _ := url.Parse(path)
	var body strings.Builder
	switch first, last := 0, s.n-1; {
	case path == "/api/stores":
		const shape = `"kind":"keyvalue","queryable":true,"key":{"type":"integer","exact":true,"ordered":true,"routed":true},` +
			`"fields":[{"name":"n","type":"integer"},{"name":"text","type":"string"}]`
		fmt.Fprintf(&body, `[{"name":"a",%s},{"name":"b",%[1]s}]`, shape)
	case strings.HasSuffix(u.Path, "/count"):
		fmt.Fprintf(&body, `{"rows":%d}`, s.n)
	default:
		_, _ = fmt.Sscan(u.Query().Get("key")+u.Query().Get("from"), &first)
		_, _ = fmt.Sscan(u.Query().Get("key")+u.Query().Get("to"), &last)
		n := 0
		for key := max(first, 0); key <= min(last, s.n-1); key, n = key+1, n+1 {
			fmt.Fprintf(&body, `{"key":%d,"value":{"n":%[1]d,"text":"%[1]d"},"timestamp":0}`+"\n", key)
		}
		fmt.Fprintf(&body, `{"end":true,"rows":%d}`+"\n", n)
		s.rows, s.requests = s.rows+n, s.requests+1
	}
	return io.NopCloser(strings.NewReader(body.String())), nil
}

func wantError(t *testing.T, db *storesql.DB, statement, text string) {
	t.Helper()
	if result, err := db.Query(t.Context(), statement); err == nil || result != nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: error = %v, want one with %q", statement, err, text)
	}
}

func wantRows(t *testing.T, db *storesql.DB, statement string, want ...string) {
	t.Helper()
	if got := rowsOf(t, db, statement); !slices.Equal(got, want) {
		t.Errorf("%s = %q, want %q", statement, got, want)
	}
}

func TestJoinsAreNotQuadratic(t *testing.T) {
	for _, n := range []int{300, 5000} {
		for _, statement := range []string{
			"a JOIN b ON a.n = b.n",
			"a JOIN b ON a.n = b.key",
			"a LEFT JOIN b ON a.n = b.text",
			"a x JOIN a y ON x.text = y.text JOIN b ON b.n = y.n",
			"a JOIN b ON b.n BETWEEN a.n AND a.n + 0.5",
			"a WHERE n IN (SELECT key FROM b)",
			"a WHERE key IN (SELECT n FROM b)",
			"a WHERE EXISTS (SELECT 1 FROM b WHERE b.n = a.n)",
			"a WHERE (SELECT key FROM b WHERE b.key >= a.n ORDER BY key LIMIT 1) = a.n",
		} {
			api := &squares{n: n}
			db := open(t, api, generous)
			wantRows(t, db, "SELECT count(*) FROM "+statement, fmt.Sprint(n))
			if api.rows > 10*n || api.requests > 30+n/30 || db.Visited() > 10*n {
				t.Errorf("%s of %d rows reads %d in %d requests, and visits %d", statement, n, api.rows, api.requests, db.Visited())
			}
		}
	}
}

func TestLookupsGoOnIfTheStoreDoesNotFit(t *testing.T) {
	db := open(t, &squares{n: 10_000}, storesql.Limits{Rows: 1e6, MemoryMiB: 2, Time: generous.Time})
	wantRows(t, db, "SELECT count(*) FROM a JOIN b ON a.n = b.key WHERE a.key < 400", "400")
}

func TestLimits(t *testing.T) {
	const forever = "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) "
	api := &squares{n: 10_000}
	rows := open(t, api, storesql.Limits{Rows: 100, MemoryMiB: 256, Time: generous.Time})
	wantRows(t, rows, "SELECT count(*) FROM a WHERE key <= 99", "100")
	wantRows(t, rows, "SELECT key FROM a LIMIT 1", "0")
	wantError(t, rows, "SELECT count(*) FROM a WHERE key <= 100", "reads more than 100 rows")
	wantError(t, rows, forever+"SELECT n FROM r", "result has more than 100 rows")

	memory := open(t, api, storesql.Limits{Rows: 1e9, MemoryMiB: 1, Time: generous.Time})
	for _, statement := range []string{
		forever + "SELECT n FROM r",
		forever + "SELECT n FROM r ORDER BY -n",
		forever + "SELECT count(DISTINCT n) FROM r",
		forever + "SELECT length(group_concat(hex(zeroblob(500)))) FROM (SELECT n FROM r LIMIT 5000)",
		"SELECT length(randomblob(2000000))",
		"SELECT count(*) FROM a JOIN b ON a.n = b.n",
	} {
		wantError(t, memory, statement, "--max-memory")
	}
	wantRows(t, memory, "SELECT sum(n) FROM a WHERE text IN ('1', '2', '9999')", "10002") // a scan holds no rows

	short := open(t, api, storesql.Limits{Rows: 1e6, MemoryMiB: 256, Time: 50 * time.Millisecond})
	wantError(t, short, forever+"SELECT count(*) FROM r", "--max-time")
	wantError(t, short, forever+"SELECT n FROM r WHERE n < 3", "--max-time") // after its first row
}

func TestOnlyQueriesRun(t *testing.T) {
	db, file := open(t, &squares{n: 3}, generous), filepath.Join(t.TempDir(), "copy.db")
	for _, statement := range []string{
		"INSERT INTO a (key) VALUES (1)", "UPDATE a SET n = 1", "DELETE FROM a", "WITH x AS (SELECT 1) DELETE FROM a",
		"DROP TABLE a", "DROP TABLE IF EXISTS none", "ALTER TABLE a RENAME TO c", "CREATE TABLE c (x)", "CREATE TEMP VIEW c AS SELECT 1",
		"CREATE VIRTUAL TABLE c USING store(9)", "ATTACH '" + file + "' AS c", "VACUUM INTO '" + file + "'", "VACUUM", "ANALYZE", "REINDEX",
		"PRAGMA query_only = false", "PRAGMA hard_heap_limit = 0", "SELECT * FROM pragma_database_list", "BEGIN", "SAVEPOINT s",
	} {
		wantError(t, db, statement, "read-only")
	}
	if _, err := os.Stat(file); err == nil {
		t.Errorf("a statement has created %s", file)
	}
	wantError(t, db, "SELECT load_extension('"+file+"')", "not authorized")
	wantError(t, db, "SELECT millrace_run()", "not authorized")
	wantError(t, db, "SELECT * FROM store", "no such table")
	wantError(t, db, "SELECT 1; DELETE FROM a", "one statement")
	wantError(t, db, " -- nothing", "empty")
	wantError(t, db, `SELECT * FROM a WHERE "by-cty" = 'Oslo'`, "no such column")
	wantError(t, db, "SELECT * FROM c", "no such table: c; the tables are a, b")
	wantRows(t, db, "SELECT name FROM sqlite_schema", `"a"`, `"b"`)
	wantRows(t, db, "SELECT count(*) FROM B", "3")
	wantRows(t, db, "SELECT count(*) FROM a, json_each(a.value); -- done", "6")
}

func TestAnIncompleteResponseFailsTheStatement(t *testing.T) {
	const row = `{"key":"a","value":1,"timestamp":0}`
	for last, want := range map[string]string{
		``:                                   "cut off",
		`{"key":"b","val`:                    "cut off",
		`{"end":tr`:                          "cut off",
		`{"end":true,"rows":1}`:              "cut off",
		`{"end":true,"rows":30,"more":true}`: "cut off",
		`{"type":"urn:millrace:broken-off","detail":"the task has moved"}`: "read table t: the task has moved",
	} {
		db := open(t, oneStore("", append(slices.Repeat([]string{row}, 30), last)...), generous)
		wantError(t, db, "SELECT count(*) FROM t", want)
		db.StreamEarly()
		wantError(t, db, "SELECT count(*) FROM t", want)
	}
}

func TestEveryFieldHasAColumn(t *testing.T) {
	db := open(t, oneStore(`,"indexes":[{"name":"id","type":"integer"},{"name":"key","type":"integer"}],"fields":[`+
		`{"name":"Key"},{"name":"id"},{"name":"ID"},{"name":"value"},{"name":"a \"b\"","type":"integer"},{"name":"omitted","type":"string","default":""}]`,
		`{"key":1,"value":{"Key":2,"id":3,"ID":4,"value":5,"a \"b\"":"6"},"timestamp":7,"indexed":{"id":8,"key":9}}`, `{"end":true,"rows":1}`), generous)
	wantRows(t, db, `SELECT key, "value.key", "value.id", "value.value.id", value, "a ""b""", timestamp, id, "index.key", omitted, whole_value ->> 'id' FROM t`,
		`1 2 3 4 5 6 7 8 9 "" 3`)
	wantRows(t, db, "SELECT * FROM t", `1 2 3 4 5 6 "" 7`)
}

func TestBigIntegersStayExact(t *testing.T) {
	db := open(t, oneStore(`,"key":{"type":"unsigned"}`,
		`{"key":18446744073709551615,"value":9007199254740993,"timestamp":0}`,
		`{"key":1,"value":-123456789012345678901234567890,"timestamp":0}`, `{"end":true,"rows":2}`), generous)
	wantRows(t, db, "WITH m AS MATERIALIZED (SELECT key, value FROM t) SELECT * FROM m ORDER BY key",
		`1 "-123456789012345678901234567890"`, `"18446744073709551615" 9007199254740993`)
}

func TestUnknownFieldsAreNotNull(t *testing.T) {
	db := open(t, oneStore(`,"fields":[{"name":"n","type":"number"}]`,
		`{"key":"a","value":{"n":1},"timestamp":0}`, `{"key":"b","value":{"$bytes":"AQ=="},"timestamp":0}`, `{"end":true,"rows":2}`), generous)
	wantError(t, db, "SELECT sum(n) FROM t", `key "b": the fields are unknown`)
	wantRows(t, db, "SELECT sum(n) FROM t WHERE typeof(value) <> 'blob'", "1e+00")
}

func TestRowsWithOneKeyStayApart(t *testing.T) {
	const row = `{"key":"a","value":1,"timestamp":0}`
	db := open(t, oneStore(`,"key":{"type":"string","exact":true,"ordered":true}`, append(slices.Repeat([]string{row}, 30), `{"end":true,"rows":30}`)...), generous)
	db.StreamEarly()
	wantRows(t, db, "SELECT count(*) FROM t WHERE key = 'a' OR key BETWEEN 'A' AND 'b'", "30")
}

func TestSplit(t *testing.T) {
	for text, want := range map[string]string{
		"a; b ;c":                 `["a" "b"] "c"`,
		"; ;/* ; */ -- ;":         `[] ""`,
		"a ';''' \";\" `;` [;]; ": "[\"a ';''' \\\";\\\" `;` [;]\"] \"\"",
		"a -- ;\nb; /* ;":         `["a -- ;\nb"] " /* ;"`,
		"a /*/ ; */ - -1; 'b;":    `["a /*/ ; */ - -1"] " 'b;"`,
	} {
		statements, rest := storesql.Split(text)
		if got := fmt.Sprintf("%q %q", statements, rest); got != want {
			t.Errorf("Split(%q) = %s, want %s", text, got, want)
		}
	}
}
