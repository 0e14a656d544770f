// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/jsonschema"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A row is a value of any record, so that all versions of a program share one instantiation of the DSL.
type row = map[string]any

const (
	v1     = `{"type":"record","name":"Order","fields":[{"name":"n","type":"long"}]}`
	v2     = `{"type":"record","name":"Order","fields":[{"name":"unit","type":"string","default":"kg"},{"name":"n","type":"long"}]}`
	broken = `{"type":"record","name":"Order","fields":[{"name":"n","type":"long"},{"name":"must","type":"string"}]}`
)

func rows(r *schema.Registry, name, text string, options ...schema.Option) topic.Topic[string, row] {
	return avro.Topic[string, row](r, name, append(options, schema.Text(text))...)
}

func copying(in, out topic.Topic[string, row]) *processor.Topology {
	t := processor.NewTopology("app")
	kstream.From(t, in).To(out)
	return t
}

// firsts answers each record with the first one of its key.
func firsts(in, out topic.Topic[string, row], options ...ktable.OptionFor[row]) *processor.Topology {
	t := processor.NewTopology("app")
	kstream.From(t, in).Repartition("again").GroupByKey().Reduce("firsts", func(first, _ row) row { return first }, options...).To(out)
	return t
}

var plainOut = topic.JSON[string, row]("out")

func (w *world) gives(n int, want string) {
	w.Helper()
	equal(w, string(w.records("out", n)[n-1].Value), want)
}

func TestStoredValuesFollowTheSchemaOfTheProgram(t *testing.T) {
	w := newWorld(t, "in", "out")
	old := rows(w.direct, "in", v1)
	send(w, old, "k", row{"n": 1})
	in := w.start(firsts(rows(w.registry, "in", v1), plainOut))
	w.gives(1, `{"n":1}`)
	w.stop(in)

	in = w.start(firsts(rows(w.registry, "in", v2), plainOut))
	send(w, old, "k", row{"n": 2})
	w.gives(2, `{"n":1,"unit":"kg"}`)
	found, _, err := must(query.JSON(in.App, "firsts")).Get(w.ctx, query.Selection{Key: opt.Some("k")})
	equal(t, string(must(found.Value, err)), `{"n":1,"unit":"kg"}`)
	w.hasSubjects("app-in-Order-state", "in-value")
	equal(t, must(w.admin.SubjectVersions(w.ctx, "in-value")), []int{1})
	w.stop(in)

	must(w.admin.DeleteSubject(w.ctx, "in-value", sr.SoftDelete))
	says(t, w.failure(firsts(rows(w.registry, "in", broken), plainOut)), `"app-in-Order-state"`, "version 1", "must")
}

func TestStoresRegisterNothingWhereTheyNeedNotOrMustNot(t *testing.T) {
	for name, of := range map[string]func(*schema.Registry, ...schema.Option) topic.Topic[string, row]{
		"avro": func(r *schema.Registry, o ...schema.Option) topic.Topic[string, row] { return rows(r, "in", v1, o...) },
		"json": func(r *schema.Registry, _ ...schema.Option) topic.Topic[string, row] {
			return jsonschema.Topic[string, row](r, "in")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "in", "out")
			send(w, of(w.direct), "k", row{"n": 1})
			w.start(firsts(of(w.registry, schema.LookUpOnly()), plainOut))
			w.gives(1, `{"n":1}`)
			w.hasSubjects("in-value")
		})
	}
}

func TestEachPlaceHasItsOwnSubject(t *testing.T) {
	w := newWorld(t, "in", "table", "global", "chosen")
	top := processor.NewTopology("app")
	ktable.From(top, "rows", avro.Topic[string, row](w.registry, "table",
		schema.Text(`{"type":"record","name":"Cart","fields":[{"name":"o","type":"Order"}]}`, schema.Reference{Name: "Order", Text: v1})))
	ktable.GlobalWith(top, "all", rows(w.registry, "global", v1), ktable.AllowRetention())
	own := processor.AddStore(top, state.KeyValue[string, row]("own").Values(rows(w.registry, "lent", v1).ValueSerde()))
	kstream.From(top, rows(w.registry, "in", v2)).
		Process("keep", func(pc *processor.Context[string, row], r processor.Record[string, row]) error {
			return errors.Join(own.In(pc).Put(r.Key, row{"n": 1}, r.Timestamp), pc.Forward(r))
		}, own).
		Values(rows(w.registry, "in", v2).ValueSerde()).
		ToChosen(func(processor.Record[string, row]) string { return "chosen" })
	in := w.start(top)
	send(w, rows(w.direct, "in", v1), "k", row{"n": 1})
	w.records("chosen", 1)
	w.stop(in)
	w.hasSubjects("app-global-Order-state", "app-lent-Order-state", "app-table-Cart-state", "chosen-value", "in-value")
}

func TestAnIncompatibleSchemaFailsTheStart(t *testing.T) {
	w := newWorld(t, "in", "out")
	w.register("in-value", sr.TypeAvro, v1)
	w.register("out-value", sr.TypeAvro, v1)
	for subject, top := range map[string]*processor.Topology{
		`"in-value"`:  copying(rows(w.registry, "in", broken), plainOut),
		`"out-value"`: copying(rows(w.registry, "in", v1), rows(w.registry, "out", broken)),
	} {
		err := w.failure(top)
		says(t, err, subject, "must")
		equal(t, errors.Is(err, schema.ErrIncompatible), true)
	}
	w.status.Store(http.StatusUnauthorized)
	says(t, w.failure(copying(rows(w.registry, "in", v1), plainOut)), "no access", "401")
}

func TestRecordsWaitForTheRegistry(t *testing.T) {
	for _, status := range []int32{http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusNotFound, http.StatusOK} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			w := newWorld(t, "in", "out", "other", "other-out")
			top := copying(rows(w.registry, "in", v1), plainOut)
			other := topic.JSON[string, row]("other")
			kstream.From(top, other).To(topic.JSON[string, row]("other-out"))
			in := w.start(top)
			w.produce(&kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte{0, 0, 0, 9, 9, 2}}) // an unknown id is skipped
			send(w, rows(w.direct, "in", v1), "k", row{"n": 1})
			w.gives(1, `{"n":1}`)

			w.status.Store(status)
			send(w, rows(w.direct, "in", v2), "k", row{"n": 2})
			w.await(w.refused)
			send(w, other, "k", row{})
			w.records("other-out", 1)
			w.status.Store(0)
			send(w, rows(w.direct, "in", v1), "k", row{"n": 3})
			w.gives(2, `{"n":2}`)
			p := in.App.Progress()
			equal(t, p.Restarts == 0 && p.RegistryFailures > 0, true)
		})
	}
}

func TestAnOutageInTheMiddleOfARecordSkipsNothing(t *testing.T) {
	w := newWorld(t, "in", "out")
	top, in := processor.NewTopology("app"), topic.JSON[string, row]("in")
	kstream.From(top, in).Values(avro.Serde[row](w.registry, schema.Text(v1))).ToChosen(func(processor.Record[string, row]) string { return "out" })
	w.status.Store(http.StatusBadGateway)
	w.start(top)
	send(w, in, "k", row{"n": 1})
	w.await(w.refused)
	w.status.Store(0)
	equal(t, nth(w, rows(w.direct, "out", v1), 1), row{"n": int64(1)})
}

func TestASilentRegistryDoesNotBlockTheEnd(t *testing.T) {
	w := newWorld(t, "in", "out")
	program := func() *processor.Topology { return copying(rows(w.registry, "in", v1), plainOut) }
	in := w.start(program())
	send(w, rows(w.direct, "in", v1), "k", row{"n": 1})
	w.gives(1, `{"n":1}`)
	w.status.Store(silent)
	send(w, rows(w.direct, "in", v2), "k", row{"n": 2})
	w.await(w.refused)
	w.stop(in)

	in = w.start(program()) // nor at the start
	w.await(w.refused)
	w.stop(in)

	w.status.Store(http.StatusServiceUnavailable)
	w.start(program())
	w.await(w.refused)
	w.status.Store(0)
	w.gives(2, `{"n":2}`)
}

func TestSchemaHeadersAreReadAndNotPassedOn(t *testing.T) {
	w := newWorld(t, "in", "out", "plain", "encoded")
	header := func(name string, s sr.SubjectSchema) kgo.RecordHeader {
		guid := uuid.MustParse(s.GUID)
		return kgo.RecordHeader{Key: name, Value: append([]byte{1}, guid[:]...)}
	}
	headers := []kgo.RecordHeader{
		header("__value_schema_id", w.register("in-value", sr.TypeAvro, v2)),
		header("__key_schema_id", w.register("in-key", sr.TypeAvro, `"string"`)),
		{Key: "trace", Value: []byte("7")},
	}
	top := copying(rows(w.registry, "in", v1).Keys(avro.Serde[string](w.registry)), plainOut)
	kstream.From(top, topic.JSON[string, row]("plain")).To(rows(w.registry, "encoded", v1))
	w.start(top)
	w.produce(&kgo.Record{Topic: "in", Key: []byte("\x02k"), Value: []byte{0, 6}, Headers: headers})
	w.produce(&kgo.Record{Topic: "plain", Key: []byte("\x02k"), Value: []byte(`{"n":3}`), Headers: headers})
	got := w.records("out", 1)[0]
	equal(t, string(got.Key)+string(got.Value), `k{"n":3}`)
	equal(t, got.Headers, headers[2:])
	equal(t, w.records("encoded", 1)[0].Headers, headers[1:]) // the key is passed on as it came
}

func TestTheSchemaHeaderOfAKeyIsReadInALongFetchOfPlainValues(t *testing.T) {
	w := newWorld(t, "in", "out")
	guid, value := uuid.MustParse(w.register("in-key", sr.TypeAvro, `"string"`).GUID), make([]byte, 100<<10)
	_, _ = rand.Read(value)
	top := processor.NewTopology("app")
	kstream.From(top, topic.Of[string, []byte]("in").Keys(avro.Serde[string](w.registry))).To(topic.Of[string, []byte]("out"))
	w.start(top)
	w.produce(&kgo.Record{Topic: "in", Key: []byte("\x02k"), Value: value, Headers: []kgo.RecordHeader{{Key: "__key_schema_id", Value: append([]byte{1}, guid[:]...)}}})
	equal(t, string(w.records("out", 1)[0].Key), "k")
}

func TestAProcessorBehindASchemaMayKeepTheHeadersOfItsOrigin(t *testing.T) {
	w := newWorld(t, "in", "out")
	id, top := w.register("in-value", sr.TypeAvro, v1).ID, processor.NewTopology("app")
	kept := make(chan []processor.Header, 2000)
	kstream.From(top, rows(w.registry, "in", v1)).Process("p", func(pc *processor.Context[string, row], _ processor.Record[string, row]) error {
		origin, _ := pc.Origin()
		kept <- origin.Headers
		return nil
	})
	records := make([]*kgo.Record, cap(kept))
	for i := range records {
		records[i] = &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte{0, 0, 0, 0, byte(id), 6}, Headers: []kgo.RecordHeader{{Key: strconv.Itoa(i)}}}
	}
	w.produce(records...)
	w.start(top)
	var all [][]processor.Header
	for range records {
		select {
		case headers := <-kept:
			all = append(all, headers)
		case <-w.ctx.Done():
			t.Fatalf("%d records have come", len(all))
		}
	}
	for i, headers := range all {
		if headers[0].Key != strconv.Itoa(i) {
			t.Fatalf("the header of record %d has become %q", i, headers[0].Key)
		}
	}
}

func TestStoredKeysKeepTheirID(t *testing.T) {
	w := newWorld(t, "in", "out")
	const first, later = `{"type":"string","avro.java.string":"String"}`, `"string"`
	input := func() topic.Topic[string, row] {
		return topic.JSON[string, row]("in").Keys(avro.Serde[string](w.registry))
	}
	in := w.start(firsts(input(), plainOut)) // it waits for the producer's schema
	w.register("in-key", sr.TypeAvro, first)
	send(w, input(), "k", row{"n": 1})
	w.gives(1, `{"n":1}`)
	equal(t, w.records("app-firsts-changelog", 1)[0].Key, w.records("in", 1)[0].Key)
	w.stop(in)

	id := w.register("in-key", sr.TypeAvro, later).ID
	in = w.start(firsts(input(), plainOut))
	w.produce(&kgo.Record{Topic: "in", Key: []byte{0, 0, 0, 0, byte(id), 2, 'k'}, Value: []byte(`{"n":2}`)})
	w.gives(2, `{"n":1}`)
	w.stop(in)

	equal(t, w.admin.DeleteSchema(w.ctx, "in-key", 1, sr.SoftDelete), nil)
	says(t, w.failure(firsts(input(), plainOut)), "stored keys", "id 1", "id 2")
}

func TestDriverAndDescriptionAskNoServer(t *testing.T) {
	w := newWorld(t)
	w.status.Store(http.StatusServiceUnavailable)
	in := rows(w.registry, "in", v2, schema.LookUpOnly()).Keys(avro.Serde[string](w.registry))
	out := rows(w.registry, "out", v2, schema.Latest())
	t.Run("driver", func(t *testing.T) {
		top := firsts(in, out)
		equal(t, strings.Contains(fmt.Sprint(top.Describe()), "firsts"), true)
		d := testdriver.New(t, top)
		d.Pipe(in.Values(avro.Serde[row](w.registry, schema.Text(v1))), processor.Record[string, row]{Key: "k", Value: row{"n": 1}})
		d.Commit()
		equal(t, d.ReadAll(out)[0].Value, row{"n": int64(1), "unit": "kg"})
	})
	equal(t, len(w.refused), 0)
	equal(t, errors.Is(errOf(out.ValueSerde().Encode(row{"n": 1})), schema.ErrUnavailable), true) // no id from memory stays
}

func TestAnUpgradeCrossesAnIncompatibleChange(t *testing.T) {
	w := newWorld(t, "in", "out")
	input := topic.JSON[string, row]("in")
	old := func() serde.Serde[row] { return avro.Serde[row](w.registry, schema.Text(v1)) }
	in := w.start(firsts(input, plainOut, ktable.Values(old())))
	send(w, input, "k", row{"n": 1})
	w.gives(1, `{"n":1}`)
	w.stop(in)

	up := serde.UpgradeWith(old(), func(r row) row { return row{"n": r["n"], "must": "new"} }, avro.Serde[row](w.registry, schema.Text(broken)))
	in = w.start(firsts(input, plainOut, ktable.Values(up)))
	send(w, input, "k", row{"n": 2})
	w.gives(2, `{"must":"new","n":1}`)
	w.stop(in)
	w.hasSubjects("app-Order-state", "app-Order-state-2")

	published := plainOut.Values(up).ValueSerde()
	equal(t, must(published.Encode(row{"n": 1, "must": ""})), []byte{0, 0, 0, 0, 2, 2, 0})
	w.hasSubjects("app-Order-state", "app-Order-state-2", "out-value")
}
