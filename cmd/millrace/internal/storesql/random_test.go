// SPDX-License-Identifier: Apache-2.0

package storesql_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
	"github.com/millrace/millrace/internal/testkit"
)

var generous = storesql.Limits{Rows: 1e6, MemoryMiB: 256, Time: testkit.Patience}

func open(t testing.TB, api storesql.API, limits storesql.Limits) *storesql.DB {
	t.Helper()
	db, err := storesql.New(api, limits)
	check(t, err)
	return db
}

// A recorder notes the requests for rows.
type recorder struct {
	storesql.API
	requests []string
}

func (r *recorder) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	if store, query, ok := strings.Cut(strings.TrimPrefix(path, "/api/stores/"), "/rows?"); ok {
		values, _ := url.ParseQuery(query)
		values.Del("limit")
		query, _ = url.QueryUnescape(values.Encode())
		r.requests = append(r.requests, strings.TrimSuffix(store+"?"+query, "?"))
	}
	return r.API.Open(ctx, path)
}

func TestAgainstAnApplication(t *testing.T) {
	testkit.Sequential(t)
	r, api := testkit.Rand(t), new(recorder)
	db, streaming := open(t, api, generous), open(t, api, generous) // before the plain database uses SQLite
	streaming.StreamEarly()
	a := startApplication(t, r)
	api.API = sessionOf(t, a.first.ConsoleURL())

	t.Run("random statements give what they give on plain tables", func(t *testing.T) {
		g := &generator{r, a.columns, slices.Sorted(maps.Keys(a.columns))}
		n, withRows := testkit.Size(300, 2000, 30_000), 0
		for i, failures := 0, 0; i < n && failures < 5; i++ {
			statement, ordered := g.statement()
			api.requests = nil
			want, got := a.plainRows(statement), rowsOf(t, pick(r, db, streaming), statement)
			if !ordered {
				slices.Sort(want)
				slices.Sort(got)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				failures++
				t.Errorf("%s\nrequests: %.300q\n(-want +got):\n%.1000s", statement, api.requests, diff)
			}
			withRows += min(len(want), 1)
		}
		if withRows < n/3 && !t.Failed() {
			t.Errorf("only %d of %d statements have rows", withRows, n)
		}
	})

	t.Run("conditions are sent to the application", func(t *testing.T) {
		for _, c := range [][2]string{
			{`counts WHERE key = 'a'`, `counts?key=a`},
			{`counts WHERE key IN ('b', 'a')`, `counts?key=a counts?key=b`},
			{`counts WHERE key = NULL`, ``},
			{`people WHERE key = 'a'`, `people?from=a&to=a`}, // its producer may have put a key into several partitions
			{`people WHERE key > 'a' AND key < 'c' AND age IN (1, 2)`, `people?from=a&to=c`},
			{`people WHERE key GLOB '10*'`, `people?from=10&to=11`},
			{`people WHERE key LIKE 'ab%'`, `people?from=AB&to=ac`},
			{`people WHERE key = 'a' COLLATE NOCASE`, `people`},
			{`people ORDER BY key DESC LIMIT 1`, `people?order=backward`},
			{`numbers WHERE key BETWEEN -1.5 AND '7'`, `numbers?from=-2&to=7`},
			{`digits WHERE key > 5`, `digits`},
			{`shorts WHERE key = 1e6`, `shorts?key=1000000 shorts`},
			{`places WHERE key = json_object('city', 'a', 'value', 1)`, `places?from={"city":"a","value":1}&to={"city":"a","value":1}`},
			{`"per-minute" WHERE key = 'a' AND window_start >= 5 AND window_end <= 60009`, `per-minute?key=a&since=5&until=9`},
			{`daily WHERE window_end BETWEEN 7 AND 9`, `daily?until=9`},
			{`sessions WHERE window_end >= 5 AND window_start <= 9`, `sessions?since=5&until=9`},
			{`people WHERE city = 'Oslo'`, `people?index=city&key=Oslo`},
			{`people WHERE "value.city" = 'Oslo'`, `people`},
			{`people WHERE "by-seen" >= '2026-10-09'`, `people?from=2026-10-09T00:00:00Z&index=by-seen`},
			{`people WHERE "by-age" IS NOT NULL ORDER BY "by-age" DESC LIMIT 3`, `people?index=by-age&order=backward`},
			{`people ORDER BY "by-age"`, `people`},
			{`numbers n JOIN counts c ON c.key = 'x' || n.key WHERE n.key = 1`, `numbers?from=1&to=1 counts?key=x1`},
		} {
			api.requests = nil
			rowsOf(t, db, "SELECT * FROM "+c[0])
			if got := strings.Join(api.requests, " "); got != c[1] {
				t.Errorf("%s requests %s, want %s", c[0], got, c[1])
			}
		}
	})

	t.Run("an empty store has the columns of its type", func(t *testing.T) {
		result, err := db.Query(t.Context(), "SELECT * FROM empty")
		check(t, err)
		if want := []string{"key", "city", "value", "timestamp"}; !slices.Equal(result.Columns, want) {
			t.Errorf("columns = %q, want %q", result.Columns, want)
		}
	})
}

func rowsOf(t testing.TB, db *storesql.DB, statement string) (rows []string) {
	t.Helper()
	result, err := db.Query(t.Context(), statement)
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	for _, row := range result.Rows {
		rows = append(rows, format(row))
	}
	return rows
}

func (a *application) plainRows(statement string) (all []string) {
	rows, err := a.plain.Query(statement)
	if err != nil {
		a.t.Fatalf("%s: %v", statement, err)
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	row, pointers := make([]any, len(columns)), make([]any, len(columns))
	for i := range row {
		pointers[i] = &row[i]
	}
	for rows.Next() {
		check(a.t, rows.Scan(pointers...))
		all = append(all, format(row))
	}
	check(a.t, rows.Err())
	return all
}

// format writes a row so that values of different types differ.
func format[V any](row []V) string {
	cells := make([]string, len(row))
	for i, v := range row {
		switch v := any(v).(type) {
		case nil:
			cells[i] = "NULL"
		case float64:
			cells[i] = strconv.FormatFloat(v+0, 'e', -1, 64) // a plain table loses the sign of -0
			cells[i] = strings.Replace(cells[i], "-0e", "0e", 1)
		case []byte:
			cells[i] = fmt.Sprintf("x'%x'", v)
		default:
			cells[i] = fmt.Sprintf("%#v", v)
		}
	}
	return strings.Join(cells, " ")
}

// A generator writes random statements.
type generator struct {
	*rand.Rand
	columns map[string][]string // declarations, by table
	tables  []string
}

// A source is a table under an alias.
type source struct{ table, alias string }

func (s source) String() string { return fmt.Sprintf(`"%s" %s`, s.table, s.alias) }

type column struct{ name, declaration string }

func (g *generator) source(alias string) source {
	return source{pick(g.Rand, "people", pick(g.Rand, g.tables...), pick(g.Rand, g.tables...), pick(g.Rand, g.tables...)), alias}
}

func (g *generator) column(from ...source) column {
	s := pick(g.Rand, from...)
	all := g.columns[s.table]
	declaration := pick(g.Rand, all[0], pick(g.Rand, all...), pick(g.Rand, all...))
	return column{s.alias + "." + strings.Fields(declaration)[0], s.table + " " + declaration}
}

// statement returns a statement, and whether the order of its rows is certain.
func (g *generator) statement() (text string, ordered bool) {
	from := []source{g.source("a")}
	tables := from[0].String()
	for _, alias := range []string{"b", "c"}[:pick(g.Rand, 0, 0, 0, 0, 1, 1, 1, 2)] {
		s := g.source(alias)
		on := g.column(s).name + pick(g.Rand, " = ", " = ", " = ", " = ", " < ", " >= ", " IS ") + g.column(from...).name
		if alias == "c" {
			on = g.column(s).name + " = " + g.column(from...).name
		}
		on += pick(g.Rand, "", "", "", "", "", " AND "+g.condition(1, s), " OR "+g.condition(0, s), " COLLATE NOCASE")
		tables += fmt.Sprintf(" %s %v ON %s", pick(g.Rand, "JOIN", "JOIN", "JOIN", "LEFT JOIN", "CROSS JOIN", "RIGHT JOIN", "FULL JOIN"), s, on)
		from = append(from, s)
	}
	if len(from) == 1 || g.IntN(2) == 0 {
		tables += " WHERE " + g.condition(2, from...)
	}
	x, y := g.column(from...).name, g.column(from...).name
	direction, limit := pick(g.Rand, "", " DESC"), pick(g.Rand, "", " LIMIT 3", " LIMIT 5 OFFSET 2")
	switch g.IntN(7) {
	case 0:
		return fmt.Sprintf("SELECT %s, count(*), count(%s), min(%[2]s), max(%[2]s) FROM %s GROUP BY 1", x, y, tables), false
	case 1:
		return fmt.Sprintf("SELECT DISTINCT %s FROM %s", x, tables), false
	case 2:
		return fmt.Sprintf("SELECT %s, %s FROM %s ORDER BY 1%s, 2%s", x, y, tables, direction, limit), true
	case 3:
		return fmt.Sprintf("SELECT %s FROM %s ORDER BY 1%s%s", x, tables, direction, limit), true
	case 4: // ordered by a column with a condition, as an index needs it
		c := g.column(from[0])
		return fmt.Sprintf("SELECT %s FROM %v WHERE %s ORDER BY 1%s%s", c.name, from[0], g.comparison(c), direction, limit), true
	}
	return fmt.Sprintf("SELECT a.key, %s, %s FROM %s", x, y, tables), false
}

func (g *generator) condition(depth int, from ...source) string {
	c, inner := g.column(from...), g.source("s"+strconv.Itoa(depth))
	switch n := g.IntN(16); {
	case depth == 0 || n > 8:
		return g.comparison(c)
	case n < 4:
		return "(" + g.condition(depth-1, from...) + pick(g.Rand, " AND ", " AND ", " OR ") + g.condition(depth-1, from...) + ")"
	case n == 4:
		return "NOT (" + g.condition(depth-1, from...) + ")"
	case n == 5:
		return fmt.Sprintf("%s IN (SELECT %s FROM %v%s)", c.name, g.column(inner).name, inner, pick(g.Rand, "", " WHERE "+g.condition(0, inner)))
	case n == 6:
		return fmt.Sprintf("EXISTS (SELECT 1 FROM %v WHERE %s %s %s)", inner, g.column(inner).name, pick(g.Rand, "=", "=", ">"), c.name)
	case n == 7:
		first := g.column(inner).name
		return fmt.Sprintf("(SELECT %s FROM %v WHERE %s %s %s ORDER BY 1%s LIMIT 1) >= %s",
			first, inner, pick(g.Rand, first, g.column(inner).name), pick(g.Rand, "=", ">", "<="), c.name, pick(g.Rand, "", " DESC"), g.operand(c))
	}
	other := g.column(from...)
	return fmt.Sprintf("(%s, %s) %s (%s, %s)", c.name, other.name, pick(g.Rand, "=", ">", "<="), g.operand(c), g.operand(other))
}

func (g *generator) comparison(c column) string {
	switch g.IntN(12) {
	case 0, 1:
		return fmt.Sprintf("%s %sIN (%s, %s, %s)", c.name, pick(g.Rand, "", "", "", "NOT "), g.operand(c), g.operand(c), g.operand(c))
	case 2:
		return fmt.Sprintf("%s BETWEEN %s AND %s", c.name, g.operand(c), g.operand(c))
	case 3:
		return c.name + " LIKE " + literal(g.beginning(c)+pick(g.Rand, "%", "%", "_", "", "%b")) + pick(g.Rand, "", "", "", " ESCAPE 'a'")
	case 4:
		return c.name + " GLOB " + literal(g.beginning(c)+pick(g.Rand, "*", "*", "?", "", "[ab]*"))
	case 5:
		return c.name + pick(g.Rand, " IS NULL", " IS NOT NULL", " IS NOT NULL")
	}
	collation := ""
	if g.IntN(8) == 0 {
		collation = pick(g.Rand, " COLLATE NOCASE", " collate rtrim")
	}
	return c.name + pick(g.Rand, " = ", " = ", " = ", " < ", " <= ", " > ", " >= ", " <> ", " IS ") + g.operand(c) + collation
}

func (g *generator) beginning(c column) string {
	if strings.Contains(c.declaration, "seen") {
		return g.timeText()
	}
	return pick(g.Rand, texts...)
}

func (g *generator) timeText() string {
	text := pick(g.Rand, times...).UTC().Format(pick(g.Rand, "2006-01-02 15:04:05.999999999", "2006-01-02 15:04:05.000", "2006-01-02T15:04:05Z"))
	return pick(g.Rand, text, text[:g.IntN(len(text))])
}

// operand returns a constant, which is usually of the column's type.
func (g *generator) operand(c column) string {
	has := func(word string) bool { return strings.Contains(c.declaration, word) }
	text, integer := literal(pick(g.Rand, texts...)), fmt.Sprint(pick(g.Rand, integers...))
	fraction := strconv.FormatFloat(pick(g.Rand, reals...), 'f', 1, 64)
	switch {
	case g.IntN(4) == 0:
		return pick(g.Rand, text, integer, fraction, "NULL", "x'61'", "9e999", "-9e999", "CAST("+integer+" AS TEXT)", "CAST("+text+" AS INTEGER)", literal("a\xff"))
	case has("window_"), has("timestamp"):
		return fmt.Sprint(day.UnixMilli() + pick[int64](g.Rand, 1000, 60_000, 60_000)*int64(g.IntN(7)-3) + pick[int64](g.Rand, 0, 0, 0, 1, -1))
	case has("seen"):
		return literal(g.timeText())
	case has("places key"), has("tuples key"):
		return literal(pick(g.Rand, "", "", "", " ") + placeText(placeOf(g.IntN(len(texts)))))
	case has("hashes key"), has("big"):
		return fmt.Sprintf(pick(g.Rand, "%d", "'%d'"), pick(g.Rand, unsigneds...))
	case has("REAL"):
		return fraction
	case has("INTEGER"):
		return integer
	case has("TEXT"):
		return text
	}
	return pick(g.Rand, text, integer)
}

func literal(text string) string {
	if strings.Contains(text, "\x00") || !utf8.ValidString(text) {
		return fmt.Sprintf("(x'%x' || '')", text)
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}
