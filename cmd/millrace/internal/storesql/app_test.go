// SPDX-License-Identifier: Apache-2.0

package storesql_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type person struct {
	City   string         `json:"city,omitempty"`
	Age    int64          `json:"age,omitempty"`
	Score  opt.V[float64] `json:"score,omitzero"`
	Active bool           `json:"active"`
	Friend *string        `json:"friend"`
	Seen   time.Time      `json:"seen"`
	Big    uint64         `json:"big"`
	Extra  any            `json:"extra"`
}

func (p person) friend() string { return *cmp.Or(p.Friend, new("")) }

type place struct {
	City string `json:"city"`
	N    int    `json:"value"` // the name of a member of a row too
}

// The values are few, so that conditions and joins match. They include texts that convert to numbers.
var (
	texts = []string{
		"", "a", "A", "ab", "aB", "Ab", "ab ", "abc", "b", "B", "Oslo", "oslo", "z", "Z", "_", "%", "@", "[", "a&b=c+d", "it's", `"a"`,
		"é", "éa", "5", "05", "5.0", " 5", "-2", "10", "1", "1.5", "1e1", "9223372036854775807", "a\x00b",
	}
	integers  = []int64{math.MinInt64, -300, -2, -1, 0, 1, 2, 3, 5, 9, 10, 255, 256, 1 << 31, 1<<53 + 1, 1 << 53, math.MaxInt64}
	reals     = []float64{-2, -0.5, math.Copysign(0, -1), 0, 1, 1.5, 5, 10, 1 << 53, 1e19}
	unsigneds = []uint64{0, 1, 5, 10, 256, math.MaxInt64, math.MaxInt64 + 1, math.MaxUint64 - 1, math.MaxUint64}
	day       = time.Date(2026, 10, 9, 0, 0, 0, 0, time.UTC)
	times     = []time.Time{
		day, day.Add(time.Nanosecond), day.Add(time.Second / 2), day.Add(time.Second), day.Add(-time.Hour),
		day.Add(24 * time.Hour), day.Add(time.Minute).In(time.FixedZone("", -5*3600)), day.AddDate(0, 1, 0),
	}
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// An application runs on two instances. plain has the same rows in ordinary tables.
type application struct {
	t       *testing.T
	first   *millrace.Instance
	client  *kgo.Client
	after   map[string]query.Option // by topic and partition
	plain   *sql.DB
	columns map[string][]string // by table
}

var (
	people  = topic.JSON[string, person]("people")
	numbers = topic.Of[int64, string]("numbers")
	shorts  = topic.Of[int16, float64]("shorts")
	hashes  = topic.Of[uint64, int64]("hashes")
	places  = topic.JSON[place, int64]("places")
	tuples  = topic.Of[place, bool]("tuples")
	quoted  = topic.Of[string, int64]("quoted").Keys(serde.JSON[string]())
	digits  = topic.Of[int64, int64]("digits").Keys(serde.JSON[int64]())
	clicks  = topic.Of[string, int64]("clicks")
)

// topology returns the topology, and a function that copies its stores.
func topology() (*processor.Topology, func(*application)) {
	top := processor.NewTopology("sql")
	persons := ktable.From(top, "people", people)
	persons.Index("city", person.friend) // it differs from the field with that name
	persons.Index("by-age", func(p person) int64 { return p.Age })
	persons.Index("by-score", func(p person) float64 { return p.Score.Or(math.NaN()) })
	persons.Index("by-active", func(p person) bool { return p.Active })
	persons.Index("by-seen", func(p person) time.Time { return p.Seen })
	ktable.From(top, "numbers", numbers)
	ktable.Global(top, "shorts", shorts)
	ktable.From(top, "hashes", hashes)
	ktable.From(top, "places", places)
	ktable.From(top, "tuples", tuples)
	ktable.From(top, "quoted", quoted)
	ktable.From(top, "digits", digits)
	ktable.From(top, "empty", topic.JSON[string, place]("empty"))
	in, keep := kstream.From(top, clicks), ktable.Retention(1000*time.Hour)
	byText := in.GroupBy("by-text", func(key string, _ int64) string { return key })
	byNumber := in.GroupBy("by-number", func(_ string, n int64) int64 { return n })
	byText.Count("counts")
	byText.Windowed(window.Tumbling(time.Minute)).Count("per-minute", keep)
	byNumber.Windowed(window.Hopping(2*time.Minute, time.Minute)).Count("hopping", keep)
	byNumber.Windowed(window.Days(time.UTC)).Count("daily", keep)
	in.GroupByKey().Sessions(window.Session(20*time.Second)).Count("sessions", keep)
	byText.Windowed(window.Sliding(time.Minute)).Count("sliding", keep)
	in.Join("near", in.Filter(func(string, int64) bool { return false }), window.Within(time.Hour), func(n, _ int64) int64 { return n })
	return top, func(a *application) {
		a.copyStore("sliding", "key TEXT, value INTEGER", decodeText)
		a.copyStore("near-this-join-store", "key TEXT, value INTEGER", decodeText) // its rows may have the same key and window
		a.copyStore("counts", "key TEXT, value INTEGER", decodeText)
		a.copyStore("per-minute", "key TEXT, value INTEGER", decodeText)
		a.copyStore("hopping", "key INTEGER, value INTEGER", decodeInteger)
		a.copyStore("daily", "key INTEGER, value INTEGER", decodeInteger)
		a.copyStore("sessions", "key TEXT, value INTEGER", decodeText)
	}
}

func startApplication(t *testing.T, r *rand.Rand) *application {
	t.Helper()
	a := &application{t: t, after: map[string]query.Option{}, columns: map[string][]string{}}
	top, copyStores := topology()
	a.first = start(t, top, millrace.Config{Listen: "127.0.0.1:0", Partitions: 3})
	top, _ = topology()
	start(t, top, millrace.Config{Brokers: []string{a.first.BrokerAddr()}})
	var err error
	a.client, err = a.first.NewClient()
	check(t, err)
	t.Cleanup(a.client.Close)
	a.plain, err = sql.Open("sqlite", ":memory:?_dqs=0")
	check(t, err)
	t.Cleanup(func() { check(t, a.plain.Close()) })
	a.plain.SetMaxOpenConns(1)
	testkit.Until(t, "both instances have tasks", func() bool {
		hosts := a.first.App.Hosts()
		return len(hosts) == 2 && len(hosts[0].Tasks) > 0 && len(hosts[1].Tasks) > 0
	})
	a.fill(r)
	copyStores(a)
	return a
}

func start(t *testing.T, top *processor.Topology, cfg millrace.Config) *millrace.Instance {
	t.Helper()
	cfg.HTTP, cfg.Engine.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	i, err := millrace.Start(context.Background(), top, cfg)
	check(t, err)
	t.Cleanup(func() { _ = i.Close(context.Background()) })
	return i
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sessionOf returns the command's client of the application at an address.
func sessionOf(t testing.TB, url string) *running.Session {
	t.Helper()
	client, cmd := running.New(new(cli.Flags)), new(cobra.Command)
	client.Add(cmd)
	check(t, cmd.Flags().Set("http", url))
	session, err := client.Session()
	check(t, err)
	t.Cleanup(session.Close)
	return session
}

// fill writes random records. It inserts the rows of tables into the plain database from the Go values.
func (a *application) fill(r *rand.Rand) {
	a.create("people", `key TEXT, "value.city" TEXT, age INTEGER, score REAL, active INTEGER, friend TEXT, seen TEXT, big BLOB, extra BLOB,
		city TEXT, "by-age" INTEGER, "by-score" REAL, "by-active" INTEGER, "by-seen" TEXT`)
	for _, key := range append(slices.Clone(texts), "a\xff", "\x01\xfe") {
		p := person{
			City: pick(r, texts...), Age: pick(r, integers...), Active: r.IntN(2) == 0, Seen: pick(r, times...), Big: pick(r, unsigneds...),
			Friend: pick(r, nil, new(pick(r, texts...)), new(pick(r, texts...))),
			Score:  pick(r, opt.None[float64](), opt.Some(pick(r, reals...)), opt.Some(pick(r, reals...))),
			Extra:  pick[any](r, nil, pick(r, texts...), pick(r, texts...), pick(r, integers...), pick(r, integers...), 1.5),
		}
		score := sql.Null[float64]{V: p.Score.Value, Valid: p.Score.OK}
		seen := strings.TrimSuffix(strings.Replace(p.Seen.UTC().Format(time.RFC3339Nano), "T", " ", 1), "Z")
		put(a, people, key, p, key, p.City, p.Age, score, p.Active, p.Friend, seen, exact(p.Big), p.Extra, p.friend(), p.Age, score, p.Active, seen)
	}
	a.create("numbers", "key INTEGER, value TEXT")
	a.create("digits", "key INTEGER, value INTEGER")
	a.create("shorts", "key INTEGER, value REAL")
	for _, key := range integers {
		text, n, f := pick(r, texts...), pick(r, integers...), pick(r, reals...)
		put(a, numbers, key, text, key, text)
		put(a, digits, key, n, key, n)
		if key == int64(int16(key)) {
			put(a, shorts, int16(key), f, key, f)
		}
	}
	a.create("hashes", "key BLOB, value INTEGER")
	for i, key := range unsigneds {
		put(a, hashes, key, int64(i), exact(key), i)
	}
	a.create("quoted", "key TEXT, value INTEGER")
	a.create("places", "key BLOB, value INTEGER")
	a.create("tuples", "key BLOB, value INTEGER")
	for i, text := range texts {
		n, key := pick(r, integers...), placeOf(i)
		put(a, quoted, text, n, text, n)
		put(a, places, key, n, placeText(key), n)
		put(a, tuples, key, n > 0, placeText(key), n > 0)
	}
	a.create("empty", "key TEXT, city TEXT, value INTEGER")
	at := day.Add(-2 * time.Minute)
	for range 50 {
		at = at.Add(time.Duration(r.IntN(11)) * time.Second)
		a.produce(encode(a.t, clicks, pick(r, "", "a", "A", "ab", "a\x00b", "b", "5", "05"), pick[int64](r, -300, -1, 0, 5, 256), at))
	}
	for name := range a.columns {
		rows, err := query.JSON(a.first.App, name)
		check(a.t, err)
		testkit.Until(a.t, name+" has its rows", func() bool {
			var want int64
			check(a.t, a.plain.QueryRow(`SELECT count(*) FROM "`+name+`"`).Scan(&want))
			got, err := rows.About(a.t.Context())
			return err == nil && got == want
		})
	}
}

func exact(n uint64) any {
	if n > math.MaxInt64 {
		return strconv.FormatUint(n, 10)
	}
	return int64(n)
}

func placeOf(i int) place { return place{texts[i/2*2], i % 3} }

func placeText(p place) string {
	text, _ := json.Marshal(p)
	return string(text)
}

func (a *application) create(table, columns string) {
	columns += ", timestamp INTEGER"
	_, err := a.plain.Exec(fmt.Sprintf(`CREATE TABLE "%s" (%s)`, table, columns))
	check(a.t, err)
	for column := range strings.SplitSeq(columns, ",") {
		a.columns[table] = append(a.columns[table], strings.TrimSpace(column))
	}
}

func (a *application) insert(table string, row ...any) {
	_, err := a.plain.Exec(fmt.Sprintf(`INSERT INTO "%s" VALUES (?%s)`, table, strings.Repeat(", ?", len(row)-1)), row...)
	check(a.t, err)
}

// put writes a record to a table's topic, and a row to the plain table.
func put[K, V any](a *application, to topic.Topic[K, V], key K, value V, row ...any) {
	a.produce(encode(a.t, to, key, value, day))
	a.insert(to.Name(), append(row, day.UnixMilli())...)
}

func encode[K, V any](t testing.TB, to topic.Topic[K, V], key K, value V, at time.Time) *kgo.Record {
	k, err := to.KeySerde().Encode(key)
	check(t, err)
	v, err := to.ValueSerde().Encode(value)
	check(t, err)
	return &kgo.Record{Topic: to.Name(), Key: k, Value: v, Timestamp: at}
}

func (a *application) produce(r *kgo.Record) {
	check(a.t, a.client.ProduceSync(a.t.Context(), r).FirstErr())
	if r.Topic == clicks.Name() {
		a.after[fmt.Sprint(r.Partition)] = query.After(r.Topic, r.Partition, r.Offset)
	}
}

func decodeText(raw []byte) (any, error)    { return decodeAs[string](raw) }
func decodeInteger(raw []byte) (any, error) { return decodeAs[int64](raw) }

func decodeAs[T any](raw []byte) (v T, err error) {
	err = json.Unmarshal(raw, &v)
	return v, err
}

// copyStore copies a store of integers with an unbounded scan.
func (a *application) copyStore(name, columns string, key func([]byte) (any, error)) {
	rows, err := query.JSON(a.first.App, name)
	check(a.t, err)
	timed := rows.Kind() != "keyvalue"
	if timed {
		columns += ", window_start INTEGER, window_end INTEGER"
	}
	a.create(name, columns)
	var after []query.Option
	for _, o := range a.after {
		after = append(after, o)
	}
	for r, err := range rows.Rows(a.t.Context(), query.Selection{}, after...) {
		check(a.t, err)
		k, err := key(r.Key.Key)
		check(a.t, err)
		n, err := decodeInteger(r.Value)
		check(a.t, err)
		row := []any{k, n}
		if timed {
			row = append(row, r.Key.Start, r.Key.End)
		}
		a.insert(name, append(row, r.Timestamp)...)
	}
}
