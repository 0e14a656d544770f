// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

var visits = topic.Of[string, int64]("visits")

// An asked is an application that is asked over HTTP.
type asked struct {
	*millrace.Instance
	client *kgo.Client
}

func start(t *testing.T, token string) *asked {
	t.Helper()
	top := processor.NewTopology("asked")
	kstream.From(top, visits).GroupByKey().Count("counts")
	return startTopology(t, top, token)
}

func startTopology(t *testing.T, top *processor.Topology, token string) *asked {
	t.Helper()
	cfg := millrace.Config{HTTP: "127.0.0.1:0", Partitions: 3, Engine: processor.Config{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}}
	cfg.Engine.Queries.Token = token
	i, err := millrace.Start(context.Background(), top, cfg) // which is closed in order
	if err != nil {
		t.Fatal(err)
	}
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		_ = i.Close(context.Background()) // a test has no interest in how it ends
	})
	return &asked{i, client}
}

// get asks for a path with parameters, and reads a JSON answer.
func get[T any](t *testing.T, a *asked, path string, parameters url.Values) (answer T) {
	t.Helper()
	resp, err := http.Get(a.ConsoleURL() + path + "?" + parameters.Encode()) //nolint:noctx // of this test's own server
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s?%s: %s: %s, %v", path, parameters.Encode(), resp.Status, text, err)
	}
	return answer
}

type record struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       string `json:"key"`
	Value     int64  `json:"value"`
}

type found struct {
	Records []record `json:"records"`
	More    string   `json:"more"`
}

// values pages through a search to its end.
func values(t *testing.T, a *asked, parameters url.Values, further string) []int64 {
	t.Helper()
	var all []int64
	for pages := 0; ; pages++ {
		f := get[found](t, a, "api/topics/visits/records", parameters)
		for _, r := range f.Records {
			all = append(all, r.Value)
		}
		if f.More == "" {
			return all
		}
		if pages > 1000 {
			t.Fatal("the pages do not end")
		}
		for _, start := range []string{"since", "offset"} {
			parameters.Del(start)
		}
		parameters.Set(further, f.More)
	}
}

// The pages of a topic have each record once, in the order of time, from the newest on or from a time or place on; so
// have the pages of a search.
func TestPagesHaveEachRecordOnce(t *testing.T) {
	a := start(t, "")
	begin := time.UnixMilli(1_700_000_000_000)
	var up []int64
	var of5 []int64
	var records []*kgo.Record
	for n := range int64(2000) {
		key, value := fmt.Appendf(nil, "user%d", n%7), must(visits.ValueSerde().Encode(n))
		records = append(records, &kgo.Record{Topic: "visits", Key: key, Value: value, Timestamp: begin.Add(time.Duration(n) * time.Second)})
		up = append(up, n)
		if n%7 == 5 {
			of5 = append(of5, n)
		}
	}
	if err := a.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	down := func(all []int64) []int64 {
		all = slices.Clone(all)
		slices.Reverse(all)
		return all
	}
	for _, test := range []struct {
		name       string
		parameters url.Values
		further    string
		want       []int64
	}{
		{"the newest first", url.Values{"limit": {"130"}}, "before", down(up)},
		{"from a time on", url.Values{"limit": {"130"}, "since": {begin.Add(500 * time.Second).UTC().Format(time.RFC3339)}}, "after", up[500:]},
		{"a key", url.Values{"limit": {"10"}, "key": {"user5"}}, "before", down(of5)},
		{"a key from a time on", url.Values{"limit": {"10"}, "key": {"user5"}, "since": {begin.Format(time.RFC3339)}}, "after", of5},
		{"a text", url.Values{"contains": {"1234"}}, "before", []int64{1234}},
	} {
		if got := values(t, a, test.parameters, test.further); !slices.Equal(got, test.want) {
			t.Errorf("%s: %d records, %v ..., want %d, %v ...", test.name, len(got), got[:min(5, len(got))], len(test.want), test.want[:min(5, len(test.want))])
		}
	}
	one := get[found](t, a, "api/topics/visits/records", url.Values{"partition": {"1"}, "offset": {"3"}, "limit": {"1"}})
	if len(one.Records) != 1 || one.Records[0].Partition != 1 || one.Records[0].Offset != 3 {
		t.Errorf("partition 1 has at offset 3 %+v", one.Records)
	}
}

func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

// Who has no token gets no answer, and neither has a page of another site that has its name mean this machine.
func TestOnlyWhoMayAskIsAnswered(t *testing.T) {
	closed, open := start(t, "secret"), start(t, "")
	for _, test := range []struct {
		at     *asked
		change func(*http.Request)
		want   int
	}{
		{open, func(*http.Request) {}, 200},
		{open, func(r *http.Request) { r.Host = "localhost:1" }, 200},
		{open, func(r *http.Request) { r.Host = "somewhere.example" }, 403},
		{closed, func(*http.Request) {}, 401},
		{closed, func(r *http.Request) { r.Header.Set("Authorization", "Bearer wrong") }, 401},
		{closed, func(r *http.Request) { r.Header.Set("Authorization", "Bearer secret") }, 200},
		{closed, func(r *http.Request) { r.Header.Set("Authorization", "Bearer secret"); r.Host = "somewhere.example" }, 200},
	} {
		for _, path := range []string{"api/stores", "api/stores/counts/rows", "api/topics", "api/app"} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, test.at.ConsoleURL()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			test.change(r)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if _ = resp.Body.Close(); resp.StatusCode != test.want {
				t.Errorf("%s for host %s with %q: %s, want %d", path, r.Host, r.Header.Get("Authorization"), resp.Status, test.want)
			}
		}
	}
}
