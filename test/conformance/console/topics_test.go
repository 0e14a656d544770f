// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/registry"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// A topicSite is a browser at the console of a cluster, which has a topic with two partitions.
type topicSite struct {
	*browser
	brokers, topic, url string
	client              *kgo.Client

	console *console.Console
	server  *httptest.Server
	down    atomic.Bool
	stall   atomic.Pointer[context.Context] // if set, the console's fetches reach the brokers only once it has ended
}

func openTopicBroker(t *testing.T) *broker.Broker {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

func openTopicSite(t *testing.T, brokers string) *topicSite {
	t.Helper()
	t.Setenv("MILLRACE_REGISTRY_URL", "")
	s := &topicSite{browser: &browser{t: t}, brokers: brokers, topic: fmt.Sprint("console-", time.Now().UnixNano())}
	s.client = s.newClient()
	s.must(kadm.NewClient(s.client).CreateTopic(t.Context(), 2, 1, nil, s.topic))
	var err error
	s.console, err = console.ForCluster("", kgo.SeedBrokers(brokers), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return stalledFetches{conn, s}, err
	}))
	s.must(nil, err)
	t.Cleanup(s.console.Close)
	s.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.down.Load() {
			panic(http.ErrAbortHandler)
		}
		s.console.ServeHTTP(w, r)
	}))
	t.Cleanup(s.server.Close)
	s.url, s.browser = s.server.URL+"/#/topics/"+s.topic, openBrowser(t)
	return s
}

type stalledFetches struct {
	net.Conn
	site *topicSite
}

func (c stalledFetches) Write(request []byte) (int, error) {
	if until := c.site.stall.Load(); until != nil && (*until).Err() == nil && int16(binary.BigEndian.Uint16(request[4:])) == kmsg.Fetch.Int16() {
		held := bytes.Clone(request)
		context.AfterFunc(*until, func() { _, _ = c.Conn.Write(held) }) // the console may have given up
		return len(request), nil
	}
	return c.Conn.Write(request)
}

// stallFetches makes the brokers silent to the console's fetches, until the result is called.
func (s *topicSite) stallFetches() (end func()) {
	until, end := context.WithCancel(s.t.Context())
	s.stall.Store(&until)
	return end
}

func (s *topicSite) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *topicSite) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.brokers), kgo.DefaultProduceTopic(s.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.must(nil, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *topicSite) write(records ...*kgo.Record) {
	s.t.Helper()
	s.must(nil, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// writeKeys writes records whose keys are a prefix and 0, 1 and so on, to partition 0.
func (s *topicSite) writeKeys(prefix string, n int) {
	s.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = kgo.KeyStringRecord(prefix+strconv.Itoa(i), "v")
	}
	s.write(records...)
}

// sees waits until the page has all the texts.
func (s *topicSite) sees(texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		s.await(fmt.Sprintf(`document.body.innerText.includes(%q)`, text))
	}
}

func (s *topicSite) lacks(text string) {
	s.t.Helper()
	s.await(fmt.Sprintf(`!document.body.innerText.includes(%q)`, text))
}

const recordRows = `document.querySelectorAll("[aria-label=Records] tbody tr")`

func (s *topicSite) hasRows(n int) {
	s.t.Helper()
	s.await(fmt.Sprintf(`%s.length == %d`, recordRows, n))
}

// hasCells waits until a column of the records has the given texts, from the top.
func (s *topicSite) hasCells(title string, texts ...string) {
	s.t.Helper()
	s.await(fmt.Sprintf(`[...%s].map(r => r.querySelector("[data-title=%s]").innerText.trim()).join("|") == %q`, recordRows, title, strings.Join(texts, "|")))
}

func buttonNamed(text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll("button")].find(b => b.textContent == %q)`, text)
}

// click focuses and clicks a button, as a person does.
func (s *topicSite) click(text string) {
	s.t.Helper()
	s.await(`!!` + buttonNamed(text))
	s.run(chromedp.Evaluate[chromedp.Void](buttonNamed(text) + `.focus(), document.activeElement.click()`))
}

func (s *topicSite) reload() {
	s.t.Helper()
	s.open(s.run(chromedp.Evaluate[string](`location.href`)))
}

func TestLiveOfATopicAccountsForEveryRecordAndFailure(t *testing.T) {
	cluster := openTopicBroker(t)
	s := openTopicSite(t, cluster.Addr())
	s.open(s.url)
	s.click("Live")
	s.sees("Waiting for records")
	s.reload()
	s.sees("Waiting for records")
	s.writeKeys("a", 100)
	s.hasRows(100)
	s.writeKeys("b", 1100)
	s.sees("1,200 arrived, 700 not shown.", "b1099")
	s.hasRows(500)
	s.check()

	s.down.Store(true)
	s.server.CloseClientConnections()
	s.sees("Not live since", "the console is unreachable")
	s.picture("live-lost")
	s.writeKeys("gap", 3)
	s.down.Store(false)
	s.sees("1,203 arrived", "gap0", "b1099")
	s.lacks("Not live since")

	s.down.Store(true)
	s.server.CloseClientConnections()
	s.sees("Not live since")
	s.writeKeys("deleted", 3)
	s.must(kadm.NewClient(s.client).DeleteRecords(t.Context(), kadm.Offsets{s.topic: {0: {Topic: s.topic, At: 1205}}}))
	s.down.Store(false)
	s.sees("Records may have been missed", "deleted2")

	s.open(s.url)
	s.run(chromedp.SendKeys("input[name=partition]", "9"))
	s.click("Live")
	s.await(`location.hash.includes("live=1") && document.body.innerText.includes("there is no partition 9")`)
	s.lacks("Reading…")

	s.open(s.url + "?live=1")
	s.sees("Waiting for records")
	s.must(nil, cluster.Close())
	s.sees("New records may be missing")
}

func TestASearchThatRunsOutOfTimeSaysSoAndContinues(t *testing.T) {
	s := openTopicSite(t, openTopicBroker(t).Addr())
	s.writeKeys("k", 100)
	end := s.stallFetches()
	s.open(s.url + "?key=k7")
	s.sees("The search ran out of time", "100 offsets left")
	s.lacks("No record was found.")
	s.picture("search-incomplete")
	end()
	s.click("Search on")
	s.hasCells("Key", "k7")
	s.lacks("ran out of time")
	s.check()
}

func TestSearchesOfTopicsAreInTheAddress(t *testing.T) {
	s := openTopicSite(t, openTopicBroker(t).Addr())
	s.writeKeys("a/b?&", 1003)
	s.open(s.url)
	s.hasRows(50)
	end := s.stallFetches()
	s.click("Older")
	s.click("Older")
	end()
	s.sees("100 found, 100 searched, 903 offsets left")
	s.click("Older")
	s.sees("150 found, 150 searched, 853 offsets left")

	s.run(chromedp.SendKeys("input[name=key]", "a/b?&7\r"))
	s.hasCells("Key", "a/b?&7")
	s.reload()
	s.hasCells("Key", "a/b?&7")
	s.await(`document.querySelector("input[name=key]").value == "a/b?&7"`)

	s.open(s.url)
	s.run(chromedp.SendKeys("input[name=partition]", "0"))
	s.run(chromedp.SendKeys("input[name=offset]", "1,001\r"))
	s.hasCells("Offset", "1001", "1002")
	s.run(chromedp.Evaluate[chromedp.Void](`history.back()`))
	s.hasRows(50)
	s.await(`document.querySelector("input[name=offset]").value == ""`)

	s.open(s.server.URL + "/#/topics")
	s.run(chromedp.SendKeys("input[type=search]", "nothing"))
	s.sees("No topic matches")
	s.reload()
	s.sees("No topic matches")
	s.check()
}

func TestRecordsAreShownAsTheyAre(t *testing.T) {
	s := openTopicSite(t, openTopicBroker(t).Addr())
	long := `{"z":1.10,"2":[12345678901234567890.5,{}],"text":"a, \"b\": {c}","padding":"0123456789012345678901234567890"}`
	headers := []kgo.RecordHeader{{Key: "dup", Value: []byte("1")}, {Key: "dup", Value: []byte("2.0")}}
	s.write(kgo.KeyStringRecord("12e45678", "12345678901234567890.5"), kgo.KeyStringRecord("1234e5", "null"),
		&kgo.Record{Key: []byte("1.10"), Headers: headers}, kgo.KeyStringRecord(`"q"`, long))
	s.show(s.url, recordRows+`.length == 4`, 390, "exact")
	s.show(s.url, recordRows+`.length == 4`, 1280, "exact")
	s.hasCells("Key", `"q"`, "1.10", "1234e5", "12e45678")
	s.hasCells("Value", "+ "+long, "tombstone", "null", "12345678901234567890.5")
	s.hasCells("Headers", "", "dup=1\ndup=2.0", "", "")
	s.click("+")
	s.sees("The encoding of keys and values is guessed", "{\n  \"z\": 1.10,\n  \"2\": [\n    12345678901234567890.5,\n    {}\n  ],\n  \"text\": \"a, \\\"b\\\": {c}\",")
	s.check()
}

// transactionsAndLag looks at the pages whose figures come from the brokers' transactions and groups.
func (s *topicSite) transactionsAndLag() {
	ctx := s.t.Context()
	producer := s.newClient(kgo.TransactionalID(s.topic))
	s.write(kgo.KeyStringRecord("plain", "v"), &kgo.Record{Partition: 1, Key: []byte("other")})
	s.must(nil, producer.BeginTransaction())
	s.must(producer.ProduceSync(ctx, kgo.KeyStringRecord("aborted", "v"), kgo.KeyStringRecord("aborted", "v")).First())
	s.open(s.url + "?partition=0")
	s.sees("2 offsets at the end not shown")
	s.hasCells("Key", "plain")
	s.click("Live")
	s.sees("Waiting for records", "2 offsets at the end not shown")
	s.must(nil, producer.EndTransaction(ctx, kgo.TryAbort))
	s.must(nil, producer.BeginTransaction())
	s.must(producer.ProduceSync(ctx, kgo.KeyStringRecord("committed", "v")).First())
	s.must(nil, producer.EndTransaction(ctx, kgo.TryCommit))
	s.hasCells("Key", "committed")
	s.lacks("not shown")
	s.click("Live")
	s.hasCells("Key", "committed", "plain")

	s.must(nil, kadm.NewClient(s.client).CommitAllOffsets(ctx, s.topic, kadm.Offsets{s.topic: {0: {Topic: s.topic, At: 4, LeaderEpoch: -1}}}))
	s.open(s.server.URL + "/#/groups/" + s.topic)
	s.sees("3 records not committed", "In 1 partition without a commit")
	s.check()
}

func TestTransactionsAndLagAreShownTruly(t *testing.T) {
	openTopicSite(t, openTopicBroker(t).Addr()).transactionsAndLag()
}

func TestTheConsoleShowsApacheKafka(t *testing.T) {
	s := openTopicSite(t, kafkatest.Shared(t).Addr)
	s.transactionsAndLag()
	for page, pattern := range map[string]string{
		"topics?search=" + s.topic: s.topic, "groups?search=" + s.topic: s.topic, "topics/" + s.topic + "?key=other": "1 found",
		"cluster": "Quorum", "transactions": "No transaction is open|Began at", "schemas": "No subject|Latest version",
		"connectors": "No connector runs|Workers", "access": "Quotas",
	} {
		s.show(s.server.URL+"/#/"+page, fmt.Sprintf(`/%s/.test(document.body.innerText)`, pattern), 1280, "kafka-"+page[:6])
	}
}

// register starts a registry on the site's cluster, and writes a record for a schema of each type.
func (s *topicSite) register() (url string) {
	r, err := registry.Open(s.t.Context(), registry.Config{Brokers: []string{s.brokers}, Listen: ":0", Logger: slog.New(slog.DiscardHandler)})
	s.must(nil, err)
	s.t.Cleanup(func() { r.Close() })
	client, err := sr.NewClient(sr.URLs(r.URL()))
	s.must(nil, err)
	for _, of := range []struct {
		kind          sr.SchemaType
		text, payload string
	}{
		{sr.TypeAvro, `{"type":"record","name":"P","fields":[{"name":"name","type":"string"},{"name":"age","type":"int"}]}`, "\x06Ann\x54"},
		{sr.TypeJSON, `{"type":"object"}`, `{"name": "Bob"}`},
		{sr.TypeProtobuf, `syntax = "proto3"; message P { string name = 1; int64 age = 2; }`, "\x00\x0a\x04Cleo\x10\x07"},
	} {
		created, err := client.CreateSchema(s.t.Context(), of.kind.String(), sr.Schema{Type: of.kind, Schema: of.text})
		s.must(nil, err)
		s.write(&kgo.Record{Value: append(binary.BigEndian.AppendUint32([]byte{0}, uint32(created.ID)), of.payload...)})
	}
	return r.URL()
}

// startApplication starts an application on the site's cluster, and returns the address of its console.
func (s *topicSite) startApplication(top *processor.Topology) string {
	cfg := millrace.Config{Brokers: []string{s.brokers}, Partitions: 1, HTTP: "127.0.0.1:0", Control: true}
	cfg.Engine.Guarantee, cfg.Engine.Logger = processor.ExactlyOnce, slog.New(slog.DiscardHandler)
	i, err := millrace.Start(context.Background(), top, cfg) // which is closed in order
	s.must(nil, err)
	s.t.Cleanup(func() { s.must(nil, i.Close(context.Background())) })
	return i.ConsoleURL()
}

func TestRecordsWithASchemaAreDecoded(t *testing.T) {
	s := openTopicSite(t, openTopicBroker(t).Addr())
	url := s.register()
	const ann, bob, cleo = `{"name":"Ann","age":42}`, `{"name":"Bob"}`, `{"name":"Cleo","age":7}`
	s.open(s.url)
	s.sees(ann, bob, "schema id 1", "pass --registry")
	s.picture("schemas-without-registry")
	s.console.UseRegistry(schema.NewRegistry(schema.Config{URL: url}))
	s.reload()
	s.sees(ann, bob, cleo)

	plain := func(name string) *processor.Topology {
		top := processor.NewTopology(name)
		kstream.From(top, topic.Of[string, string]("lines")).GroupByKey().Count("counts")
		return top
	}
	app := s.startApplication(plain("plain"))
	s.open(app + "#/topics/" + s.topic)
	s.sees(ann, bob)
	s.open(app + "#/topics/plain-counts-changelog?live=1")
	s.sees("Waiting for records")
	s.write(&kgo.Record{Topic: "lines", Key: []byte("be"), Value: []byte("v")})
	s.hasCells("Value", "1")

	t.Setenv("MILLRACE_REGISTRY_URL", url)
	s.open(s.startApplication(plain("told")) + "#/topics/" + s.topic)
	s.sees(ann, bob, cleo)
	t.Setenv("MILLRACE_REGISTRY_URL", "")

	type pet struct {
		Kind string `avro:"kind" json:"kind"`
	}
	top := processor.NewTopology("pets")
	pets := avro.Topic[string, pet](schema.NewRegistry(schema.Config{URL: url}), "pets")
	kstream.From(top, topic.Of[string, string]("lines")).MapValues(func(kind string) pet { return pet{kind} }).To(pets)
	app = s.startApplication(top)
	s.open(app + "#/topics/pets?live=1")
	s.sees("Waiting for records")
	s.write(&kgo.Record{Topic: "lines", Key: []byte("tom"), Value: []byte("cat")})
	s.sees(`{"kind":"cat"}`)
	s.lacks("schema id")                // the application's serde has decoded it
	s.open(app + "#/topics/" + s.topic) // and its registry decodes other topics
	s.sees(ann, bob, cleo)
	s.check()
}

func TestDeadLettersShowWhatTheirReplaysDid(t *testing.T) {
	s := openTopicSite(t, openTopicBroker(t).Addr())
	var fixed atomic.Bool
	pay := func(v string) (string, error) {
		if !fixed.Load() {
			return "", errors.New("the bank is closed")
		}
		return v, nil
	}
	top := processor.NewTopology("till")
	kstream.From(top, topic.Of[string, string]("orders")).TryMapValues(pay).OnError(processor.DeadLetter("bad-orders")).To(topic.Of[string, string]("ordered"))
	kstream.From(top, topic.Of[string, string](s.topic)).TryMapValues(pay).OnError(processor.DeadLetter("bad-payments")).To(topic.Of[string, string]("paid"))
	app := s.startApplication(top)
	s.open(app + "#/letters/bad-payments?live=1")
	s.sees("Waiting for records")
	s.write(kgo.KeyStringRecord("ann", "12"))
	s.hasRows(1)

	s.open(app + "#/letters")
	s.sees("bad-orders\n\t\n0\n\t\n0", "bad-payments\n\t\n1\n\t\n0", "the bank is closed")
	s.click("Replay")
	s.sees("failed again: the bank is closed", "bad-payments\n\t\n1\n\t\n1")
	s.hasRows(2)
	s.await(`document.activeElement.innerText.startsWith("failed again") && !document.querySelector(".good")`)
	s.picture("letters-failed-again")

	s.reload()
	s.sees("replayed earlier. The record has a later dead letter")
	s.await(`document.querySelectorAll("[data-title=Replay] button").length == 1`)
	fixed.Store(true)
	s.click("Replay")
	s.sees("bad-payments\n\t\n0\n\t\n2")
	s.await(`document.activeElement.className == "good"`)
	s.open(app + "#/topics/paid")
	s.hasCells("Value", "12")
	s.check()
}
