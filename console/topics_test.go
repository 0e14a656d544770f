// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"encoding/binary"
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// A browsed is the console of a broker in a bubble, with the topic "t" of two partitions.
type browsed struct {
	*testing.T
	broker  *broker.Broker
	client  *kgo.Client
	console *console.Console

	fetches, stallAt atomic.Int64 // the console's fetch with the number stallAt is delayed by stall
	stall            time.Duration
}

func browse(t *testing.T, test func(*browsed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &browsed{T: t}
		var err error
		b.broker, err = broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
		b.must(nil, err)
		defer b.broker.Close()
		b.client = b.open()
		defer b.client.Close()
		b.must(kadm.NewClient(b.client).CreateTopic(t.Context(), 2, 1, nil, "t"))
		b.console, err = console.ForCluster("", kgo.SeedBrokers(b.broker.Bootstrap()...), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := b.broker.Dial(ctx, network, addr)
			return stalling{conn, b}, err
		}))
		b.must(nil, err)
		defer b.console.Close()
		test(b)
	})
}

type stalling struct {
	net.Conn
	b *browsed
}

func (s stalling) Write(request []byte) (int, error) {
	if int16(binary.BigEndian.Uint16(request[4:])) == kmsg.Fetch.Int16() && s.b.fetches.Add(1) == s.b.stallAt.Load() {
		select {
		case <-time.After(s.b.stall):
		case <-s.b.Context().Done():
		}
	}
	return s.Conn.Write(request)
}

func (b *browsed) must(_ any, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *browsed) open(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.broker.Bootstrap()...), kgo.Dialer(b.broker.Dial),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	b.must(nil, err)
	return client
}

func (b *browsed) write(records ...*kgo.Record) {
	b.Helper()
	b.must(nil, b.client.ProduceSync(b.Context(), records...).FirstErr())
}

// writeKeys writes the keys k0, k1 and so on to partition 0.
func (b *browsed) writeKeys(n int) {
	b.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = kgo.KeyStringRecord("k"+strconv.Itoa(i), "v")
	}
	b.write(records...)
}

func (b *browsed) search(query string) cluster.Found {
	b.Helper()
	found, ok := served[cluster.Found](b.T, b.console, "/api/topics/t/records?"+query)
	if !ok {
		b.Fatalf("the search %s has failed", query)
	}
	return found
}

// A tailed is the data of a tail's events, by their kind.
type tailed map[string][]string

// tail follows the topic while the given function runs, and for a while after it.
func (b *browsed) tail(query string, meanwhile func()) tailed {
	ctx, stop := context.WithCancel(b.Context())
	w, done := httptest.NewRecorder(), make(chan struct{})
	go func() {
		defer close(done)
		b.console.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/api/topics/t/tail?"+query, nil))
	}()
	<-time.After(time.Second)
	meanwhile()
	<-time.After(10 * time.Second)
	stop()
	<-done
	events := tailed{}
	for block := range strings.SplitSeq(w.Body.String(), "\n\n") {
		kind, data, _ := strings.Cut(strings.TrimPrefix(block, "event: "), "\ndata: ")
		events[kind] = append(events[kind], data)
	}
	return events
}

func (b *browsed) lastOf[T any](events []string) (v T) {
	b.Helper()
	if len(events) > 0 {
		b.must(nil, json.Unmarshal([]byte(events[len(events)-1]), &v))
	}
	return v
}

func TestATailSendsOrCountsEveryMatchingRecord(t *testing.T) {
	for _, test := range []struct {
		query                string
		written, sent, skips int
	}{{"", 100, 100, 0}, {"", 1200, 500, 700}, {"key=k1199", 1200, 1, 0}} {
		browse(t, func(b *browsed) {
			events := b.tail(test.query, func() { b.writeKeys(test.written) })
			skips, last := b.lastOf[cluster.Skipped](events["skipped"]).Count, b.lastOf[cluster.Record](events["record"])
			if len(events["record"]) != test.sent || skips != test.skips || last.Offset != int64(test.written-1) {
				b.Errorf("%+v: %d sent up to offset %d, %d skipped", test, len(events["record"]), last.Offset, skips)
			}
		})
	}
}

func TestATailResumesOrReportsItsGap(t *testing.T) {
	browse(t, func(b *browsed) {
		after := "after=" + b.lastOf[cluster.Position](b.tail("", func() { b.writeKeys(2) })["position"]).After
		b.writeKeys(3)
		if events := b.tail(after, func() {}); len(events["record"]) != 3 || b.lastOf[cluster.Begin](events["begin"]).Gap {
			b.Errorf("resumed: %v, want 3 records", events)
		}
		b.must(kadm.NewClient(b.client).DeleteRecords(b.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 4}}}))
		if events := b.tail(after, func() {}); len(events["record"]) != 1 || !b.lastOf[cluster.Begin](events["begin"]).Gap {
			b.Errorf("resumed after a deletion: %v, want a gap and 1 record", events)
		}
	})
}

func TestATailReadsNewPartitionsAndReportsDeadBrokers(t *testing.T) {
	browse(t, func(b *browsed) {
		events := b.tail("", func() {
			b.must(kadm.NewClient(b.client).CreatePartitions(b.Context(), 1, "t"))
			b.write(&kgo.Record{Partition: 2})
			<-time.After(20 * time.Second)
			b.must(nil, b.broker.Close())
		})
		if len(events["record"]) != 1 || b.lastOf[cluster.Health](events["health"]).Error == "" {
			b.Errorf("the events are %v, want a record and an error", events)
		}
	})
}

func TestASearchWaitsForASilentBrokerOrSaysThatItIsIncomplete(t *testing.T) {
	for _, stall := range []time.Duration{2 * time.Second, 9 * time.Second} {
		browse(t, func(b *browsed) {
			b.writeKeys(10_500)
			b.stall = stall
			b.stallAt.Store(2)
			found := b.search("key=k7")
			if stall > 2*time.Second {
				if !found.TimedOut || found.Left != 500 || found.Searched != 10_000 {
					b.Errorf("after a long silence: %+v, want a timeout with 500 offsets left", found)
				}
				found = b.search("key=k7&before=" + found.More)
			}
			if len(found.Records) != 1 || found.TimedOut || found.More != "" {
				b.Errorf("after a silence of %v: %+v, want the record", stall, found)
			}
		})
	}
}

func TestRecordsOfTransactionsAreShownOnlyOnceCommitted(t *testing.T) {
	browse(t, func(b *browsed) {
		producer := b.open(kgo.TransactionalID("t1"))
		defer producer.Close()
		shown := 0
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			b.must(nil, producer.BeginTransaction())
			b.must(producer.ProduceSync(b.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).First())
			if found := b.search(""); len(found.Records) != 0 || found.Uncommitted != 2 || found.TimedOut {
				b.Errorf("while the transaction is open: %+v, want 2 uncommitted offsets", found)
			}
			events := b.tail("", func() { b.must(nil, producer.EndTransaction(b.Context(), end)) })
			if end == kgo.TryCommit {
				shown = 2
			}
			if found := b.search(""); len(found.Records) != shown || found.Uncommitted != 0 || found.TimedOut || len(events["record"]) != shown {
				b.Errorf("commit %t: found %+v, tailed %v, want %d records", end, found, events["record"], shown)
			}
			if h := b.lastOf[cluster.Health](events["health"]); h != (cluster.Health{}) {
				b.Errorf("commit %t: the tail ends with %+v", end, h)
			}
		}
	})
}

func TestGuessedKeysAreShownAsTheyAreAndFoundAsShown(t *testing.T) {
	browse(t, func(b *browsed) {
		for key, want := range map[string]string{
			"12e45678": "", "1.10": "", "null": "", `"quoted"`: "", ` {"b": 1, "2": 1.0}`: "", `{"$bytes":"AA=="}`: "",
			"\xff": `{"$bytes":"/w=="}`, "a\x01": `{"$bytes":"YQE="}`,
		} {
			if want == "" {
				want = key
			}
			b.write(&kgo.Record{Key: []byte(key)})
			found := b.search("text=true&key=" + url.QueryEscape(want))
			var got string
			if len(found.Records) != 1 || json.Unmarshal(found.Records[0].Key, &got) != nil || got != want {
				b.Errorf("the search for %q has found %+v", want, found.Records)
			} else if r := found.Records[0]; r.KeyFormat != cluster.Guessed || r.ValueFormat != cluster.Null {
				b.Errorf("the formats are %s and %s, want guessed and null", r.KeyFormat, r.ValueFormat)
			}
		}
	})
}

func TestPagesHaveEachRecordOnceIfTimestampsAreOutOfOrder(t *testing.T) {
	random := testkit.Rand(t)
	browse(t, func(b *browsed) {
		records := make([]*kgo.Record, 200)
		for i := range records {
			records[i] = &kgo.Record{Partition: random.Int32N(2), Timestamp: time.Now().Add(-time.Duration(random.IntN(1000)) * time.Second)}
		}
		b.write(records...)
		for first, further := range map[string]string{"": "before=", "since=0": "after="} {
			seen, shown := map[[2]int64]bool{}, 0
			for query := first; query != further && shown <= len(records); {
				found := b.search("limit=7&" + query)
				for _, r := range found.Records {
					seen[[2]int64{int64(r.Partition), r.Offset}] = true
				}
				shown, query = shown+len(found.Records), further+found.More
			}
			if shown != len(records) || len(seen) != len(records) {
				b.Errorf("%s: %d records, of which %d differ, want %d", further, shown, len(seen), len(records))
			}
		}
	})
}

func TestAnOffsetMayHaveCommasBetweenItsThousands(t *testing.T) {
	browse(t, func(b *browsed) {
		b.writeKeys(1002)
		if found := b.search("partition=0&offset=1,001"); len(found.Records) != 1 {
			b.Errorf("from offset 1,001: %d records, want 1", len(found.Records))
		}
		if _, ok := served[cluster.Found](b.T, b.console, "/api/topics/t/records?partition=0&offset=1,2"); ok {
			b.Error("the offset 1,2 is accepted")
		}
	})
}

func TestRecordsAreDecodedWithTheSchemasOfTheRegistrysTopic(t *testing.T) {
	t.Setenv("MILLRACE_REGISTRY_URL", "")
	browse(t, func(b *browsed) {
		b.must(kadm.NewClient(b.client).CreateTopic(b.Context(), 1, 1, nil, "_schemas"))
		for i, content := range []string{
			`"schema":` + strconv.Quote(`{"type":"record","name":"Name","fields":[{"name":"name","type":"string"}]}`),
			`"references":[{"name":"Name","subject":"s1","version":1}],"schema":` + strconv.Quote(`{"type":"array","items":"Name"}`),
			`"schemaType":"JSON","schema":"{}"`,
			`"schemaType":"PROTOBUF","schema":"message M {}"`,
			`"references":[{"name":"Loop","subject":"s5","version":1}],"schema":"\"Loop\""`,
		} {
			key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s%d","version":1,"magic":1}`, i+1)
			b.write(&kgo.Record{Topic: "_schemas", Key: key, Value: fmt.Appendf(nil, `{"id":%d,%s}`, i+1, content)})
		}
		id := func(n byte) string { return "\x00\x00\x00\x00" + string(n) }
		for offset, test := range []struct{ header, value, want, why string }{
			{value: id(1) + "\x06Ann", want: `{"name":"Ann"}`},
			{header: id(1), value: "\x06Bob", want: `{"name":"Bob"}`},
			{value: id(2) + "\x02\x06Ann\x00", want: `[{"name":"Ann"}]`},
			{value: id(3) + `{"n": 1.10}`, want: `{"n":1.10}`},
			{value: id(0) + "\x00\x00\x07", want: `{"$bytes":"AAAAAAAAAAc="}`},
			{value: id(1) + "\x7f", why: "schema id 1"},
			{value: id(4) + "\x00", why: "--registry"},
			{value: id(5), why: "refers to itself"},
			{value: id(9), why: "no such schema"},
		} {
			r := &kgo.Record{Key: []byte(id(1) + "\x02" + strconv.Itoa(offset)), Value: []byte(test.value)}
			if test.header != "" {
				r.Headers = []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte(test.header)}}
			}
			b.write(r)
			found := b.search("key=" + url.QueryEscape(fmt.Sprintf(`{"name":"%d"}`, offset))).Records
			if len(found) != 1 || test.want != "" && string(found[0].Value) != test.want || (found[0].Error == "") != (test.why == "") || !strings.Contains(found[0].Error, test.why) {
				b.Errorf("%q: found %+v, want %s%s", test.value, found, test.want, test.why)
			}
		}
		if found := b.search("contains=" + url.QueryEscape(`"name":"Ann"`)); len(found.Records) != 2 || found.Undecoded != 4 {
			b.Errorf("the search in decoded values: %d found and %d undecoded, want 2 and 4", len(found.Records), found.Undecoded)
		}
	})
}

func TestBinaryValuesCauseFewLookupsOfSchemas(t *testing.T) {
	t.Setenv("MILLRACE_REGISTRY_URL", "")
	browse(t, func(b *browsed) {
		b.must(kadm.NewClient(b.client).CreateTopic(b.Context(), 1, 1, nil, "_schemas"))
		records := make([]*kgo.Record, 500)
		for i := range records {
			records[i] = &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, uint64(i+1)<<24)}
		}
		b.write(records...)
		if found := b.search("contains=nothing"); found.Undecoded != 500 || b.fetches.Load() > 20 {
			b.Errorf("%d undecoded after %d fetches, want 500 after few", found.Undecoded, b.fetches.Load())
		}
	})
}

func TestTheLagOfAGroupCoversPartitionsWithoutACommit(t *testing.T) {
	browse(t, func(b *browsed) {
		b.writeKeys(5)
		b.write(&kgo.Record{Partition: 1}, &kgo.Record{Partition: 1})
		b.must(nil, kadm.NewClient(b.client).CommitAllOffsets(b.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", At: 1, LeaderEpoch: -1}}}))
		g, _ := served[groups.Progress](b.T, b.console, "/api/groups/g")
		if g.Lag != 6 || len(g.Partitions) != 2 || g.Partitions[1].Committed != -1 {
			b.Errorf("the group is %+v, want a lag of 6 in 2 partitions", g)
		}
	})
}

func TestChangelogsAreDecodedWithTheSerdesOfTheirStores(t *testing.T) {
	top := processor.NewTopology("asked")
	byKey := kstream.From(top, visits).GroupByKey()
	byKey.Count("counts")
	byKey.Windowed(window.Tumbling(time.Minute)).Count("minutes")
	a := startTopology(t, top, "")
	at := time.Now().Truncate(time.Minute)
	if err := a.client.ProduceSync(t.Context(), &kgo.Record{Topic: "visits", Key: []byte("ann"), Value: must(visits.ValueSerde().Encode(7)), Timestamp: at}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for store, want := range map[string]*cluster.Window{"counts": nil, "minutes": {Start: at.UnixMilli()}} {
		var found []cluster.Record
		testkit.Until(t, "a record in the changelog of "+store, func() bool {
			found = get[cluster.Found](t, a, "api/topics/asked-"+store+"-changelog/records", url.Values{"key": {"ann"}}).Records
			return len(found) > 0
		})
		if r := found[0]; string(r.Key) != `"ann"` || string(r.Value) != "1" || r.ValueFormat != cluster.BySerde || !cmp.Equal(r.Window, want) {
			t.Errorf("%s: key %s, value %s, window %+v; want \"ann\", 1, %+v", store, r.Key, r.Value, r.Window, want)
		}
	}
}
