// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	stdcmp "cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/internal/testkit/golden"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

// A vector is what Kafka Streams 4.3.1 answered to a script, as
// TopologyTestDriver recorded it: every update is sent on, in one partition.
type vector struct {
	TopologyID string `json:"topology_id"`
	Params     map[string]any
	Topics     map[string]struct {
		Dir, Key, Value string
		PipedAs         string `json:"piped_as"`
	}
	Steps []struct {
		Pipe *struct {
			Topic   string
			Key     *string
			Value   any
			TS      int64
			Headers [][2]string
		}
		Clock *int64 `json:"advance_wall_clock_ms"`
	}
	Config  map[string]string
	Outputs []vectorOutput
	Stores  map[string][]vectorRow
	Error   *struct {
		AfterStep int `json:"after_step"`
	}
	Dropped int64 `json:"dropped_records_total"`

	changesOnly bool // Outputs lacks the second of two equal results, which sliding windows send as those of Kafka Streams do
}

type vectorOutput struct {
	Topic     string
	Key       any
	Value     any
	TS        int64
	AfterStep int `json:"after_step"`
	Headers   [][2]string
	Window    *vectorWindow
}

type vectorWindow struct{ Start, End int64 }

type vectorRow struct {
	Key        any
	Start, End int64
	Value      any
	TS         int64
	AsOf       any `json:"as_of"` // of a versioned store: a time, or "latest"
}

// TestGoldenStreams holds the DSL against vectors recorded from Kafka Streams, on each
// backend of stores.
// GOLDEN_DIR names a folder with a folder "streams" of further ones.
//
// Results differ by design for these causes, which docs/guide/from-kafka-streams.md explains. Where one touches a vector,
// the model that is named gives the expected results.
//
//  1. A window that closes in a pause is not lost: lastOf.
//  2. Suppress sends a sliding window or a session when it has closed, not 1 ms before: lastOf.
//  3. A session takes records until it closes, whatever its store keeps: rightSessions.
//  4. A filter sends no deletion of a row that it never sent: withoutIdle.
//  5. A left or outer join sends a lone result only when no match can come: rightJoins.
//  6. A group loses only values that it has got: rightGroups.
//  7. Cogrouped streams close their windows together: rightCogroups, rightSliding, rightSessions.
//  8. A null key does not end a left join with grace: rightWaiting.
//  9. An update of a session has the headers of its record: rightSessions.
//  10. Repartition keeps records with a null key: keepNullKeys.
//  11. A late record counts once, however many windows it misses: countLateOnce.
//  12. The results that a join has held back are not late for the next one: chained.
//  13. A record that misses some sliding windows is in all its others, and in no further ones: rightSliding.
func TestGoldenStreams(t *testing.T) {
	streams := func(name string) bool { return !strings.HasPrefix(name, "query_") } // package query has these
	golden.Vectors(t, "streams", streams, func(t *testing.T, v *vector) {
		v.rightSessions()
		v.rightJoins(t)
		v.rightGroups(t)
		v.rightWaiting(t)
		v.rightCogroups()
		v.rightSliding()
		v.keepNullKeys()
		v.countLateOnce()
		build := goldenTopologies[v.TopologyID]
		if build == nil {
			t.Fatalf("the topology %q is unknown", v.TopologyID)
		}
		for name, at := range crashsim.Backends() {
			t.Run(name, func(t *testing.T) { v.run(t, build(v.numbers()), at(t.TempDir())) })
		}
	})
}

func (v *vector) run(t *testing.T, top goldenTopology, stores state.Backend) {
	got, d := v.play(t, top, stores)
	if of := lastUpdates[v.TopologyID]; of.table != nil {
		updates, _ := v.play(t, of.table(v.numbers()), state.Memory())
		v.Outputs = lastOf(updates, of.wait)
	}
	if strings.HasPrefix(v.TopologyID, "table_filter") {
		v.Outputs = withoutIdle(v.Outputs)
	}
	v.check(t, top, got, d)
}

// play runs the script, and gives what comes out.
func (v *vector) play(t *testing.T, top goldenTopology, stores state.Backend) ([]vectorOutput, *testdriver.Driver) {
	t.Helper()
	cfg := v.config()
	cfg.Stores = stores
	t.Cleanup(func() {
		if err := stores.Close(); err != nil {
			t.Errorf("close the stores: %v", err)
		}
	})
	d := testdriver.New(t, top.t, cfg)
	got := []vectorOutput{}
	for i := range v.Steps {
		err := v.step(t, d, i)
		if v.Error != nil && v.Error.AfterStep == i {
			if err == nil {
				t.Errorf("step %d did not fail", i)
			}
			break
		}
		if err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		for name := range v.Topics {
			for r, ok := d.ReadBytes(name); v.Topics[name].Dir == "output" && ok; r, ok = d.ReadBytes(name) {
				got = append(got, v.output(t, name, r, i))
			}
		}
	}
	return got, d
}

// output decodes a record that has come out after a step.
func (v *vector) output(t *testing.T, topic string, r processor.Record[[]byte, []byte], step int) vectorOutput {
	t.Helper()
	out := vectorOutput{Topic: topic, Value: v.value(t, topic, r.Value), TS: r.Timestamp, AfterStep: step}
	if r.Key != nil {
		out.Key, out.Window = v.key(t, topic, r.Key)
	}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, [2]string{h.Key, string(h.Value)})
	}
	return out
}

func (v *vector) check(t *testing.T, top goldenTopology, got []vectorOutput, d *testdriver.Driver) {
	t.Helper()
	// Order counts within a topic, not between topics.
	if strings.HasPrefix(v.TopologyID, "final_") || v.changesOnly || lastUpdates[v.TopologyID].table != nil {
		// Nor does that of windows that one record closes: it is the store's own.
		sortSteps(v.Outputs)
		sortSteps(got)
	}
	if v.changesOnly {
		got = slices.CompactFunc(got, func(a, b vectorOutput) bool { return cmp.Equal(a, b) })
	}
	if diff := cmp.Diff(byTopic(sameErrors(v.Outputs)), byTopic(sameErrors(got))); diff != "" {
		t.Errorf("outputs differ (-Kafka Streams +ours):\n%s", diff)
	}
	drops := d.Dropped()
	delete(drops, "null key before a repartition topic") // Kafka Streams drops these, too, but does not count them
	delete(drops, "no row to join")                      // likewise
	if v.TopologyID == "proc_global_store" {
		delete(drops, "null key") // the vector's own processor drops these, and counts nothing
	}
	if v.TopologyID == "versioned_table_group" {
		delete(drops, "older than the latest version") // likewise
	}
	var dropped int64
	for _, n := range drops {
		dropped += n
	}
	if v.Dropped != dropped {
		t.Errorf("%d records were dropped, Kafka Streams drops %d: %v", dropped, v.Dropped, drops)
	}
	for name, want := range v.Stores {
		if len(want) > 0 && want[0].AsOf != nil {
			v.checkVersions(t, d, name, want)
			continue
		}
		if top.stores[name] == nil {
			t.Errorf("the topology does not show the store %q", name)
			continue
		}
		if diff := cmp.Diff(v.newest(want), v.newest(top.stores[name](d))); diff != "" {
			t.Errorf("store %q differs (-Kafka Streams +ours):\n%s", name, diff)
		}
	}
}

// keeps is how long the rows of windows that are joined by others are kept in Kafka
// Streams, in ms: here they are as long as they may be needed. 0: not so.
func (v *vector) keeps() int64 {
	if rule, ok := v.sessionRule(); ok {
		return rule.keep
	}
	switch v.TopologyID {
	case "sliding_count_g0", "sliding_count_g5":
		return 2*10 + v.numbers()["g"]
	case "sliding_reduce":
		return 2*10 + 10
	case "sliding_aggregate":
		return 2*7 + 30
	case "cogroup_tumbling":
		return 10 + 5
	case "cogroup_sliding":
		return 2*5 + 10
	case "suppress_close_sliding":
		return 2*10 + 5
	}
	return 0
}

// newest leaves out the rows that Kafka Streams does not keep.
func (v *vector) newest(rows []vectorRow) []vectorRow {
	keep, time := v.keeps(), func(r vectorRow) int64 { return r.Start }
	if keep == 0 {
		return rows
	}
	if strings.Contains(v.TopologyID, "session") {
		time = func(r vectorRow) int64 { return r.End }
	}
	last := int64(0)
	for _, r := range rows {
		last = max(last, time(r))
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r vectorRow) bool { return time(r)+keep <= last })
}

// numbers are the parameters that are numbers; others name what a topology's id tells.
func (v *vector) numbers() params {
	p := params{}
	for name, value := range v.Params {
		if n, ok := value.(float64); ok {
			p[name] = int64(n)
		}
	}
	return p
}

// step pipes a record or lets time pass.
func (v *vector) step(t *testing.T, d *testdriver.Driver, i int) error {
	t.Helper()
	p := v.Steps[i].Pipe
	switch {
	case v.Steps[i].Clock != nil:
		d.AdvanceWallClock(time.Duration(*v.Steps[i].Clock) * time.Millisecond)
		return nil
	case p == nil:
		t.Fatalf("step %d is of an unknown kind", i)
	}
	return d.PipeBytes(p.Topic, v.record(t, i))
}

// record encodes the record that a step pipes.
func (v *vector) record(t *testing.T, i int) processor.Record[[]byte, []byte] {
	t.Helper()
	p := v.Steps[i].Pipe
	r := processor.Record[[]byte, []byte]{Value: v.bytes(t, p.Topic, p.Value), Timestamp: p.TS}
	if p.Key != nil {
		r.Key = []byte(*p.Key)
	}
	for _, h := range p.Headers {
		r.Headers = append(r.Headers, processor.Header{Key: h[0], Value: []byte(h[1])})
	}
	return r
}

func sortSteps(outs []vectorOutput) {
	slices.SortFunc(outs, func(a, b vectorOutput) int {
		return stdcmp.Or(stdcmp.Compare(a.AfterStep, b.AfterStep), stdcmp.Compare(a.place(), b.place()))
	})
}

// place is the key and the window of a record, to sort by.
func (o vectorOutput) place() string {
	if o.Window == nil {
		return fmt.Sprint(o.Key)
	}
	return fmt.Sprintf("%v %020d %020d", o.Key, o.Window.Start, o.Window.End)
}

func byTopic(outs []vectorOutput) map[string][]vectorOutput {
	m := map[string][]vectorOutput{}
	for _, o := range outs {
		m[o.Topic] = append(m[o.Topic], o)
	}
	return m
}

// bytes encodes a value of a script as its topic has it.
func (v *vector) bytes(t *testing.T, topic string, value any) []byte {
	t.Helper()
	switch value := value.(type) {
	case nil:
		return nil
	case string:
		return []byte(value)
	case float64:
		b, err := serde.Int64.Append(nil, int64(value))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	t.Fatalf("topic %q: value %v is of an unknown type", topic, value)
	return nil
}

// key decodes a key, and the window that it is in, if it is in one.
func (v *vector) key(t *testing.T, topic string, b []byte) (string, *vectorWindow) {
	t.Helper()
	switch v.Topics[topic].Key {
	case "windowed<string>":
		k, err := window.TimeKey(serde.String, v.windowSize()).Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		return k.Key, &vectorWindow{k.Start, k.End}
	case "session_windowed<string>":
		k, err := window.SessionKeys(serde.String).Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		return k.Key, &vectorWindow{k.Start, k.End}
	}
	return string(b), nil
}

// windowSize is that of the windows of the outputs, which their keys leave out.
func (v *vector) windowSize() time.Duration {
	for _, o := range v.Outputs {
		if o.Window != nil {
			return ms(o.Window.End - o.Window.Start)
		}
	}
	return ms(10)
}

// value decodes what came out of a topic as JSON would have it.
func (v *vector) value(t *testing.T, topic string, b []byte) any {
	t.Helper()
	if b == nil {
		return nil
	}
	if v.Topics[topic].Value == "string" {
		return string(b)
	}
	n, err := serde.Int64.Decode(b)
	if err != nil {
		t.Fatalf("topic %q: %v", topic, err)
	}
	return float64(n)
}
