// SPDX-License-Identifier: Apache-2.0

package web_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/web"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// records makes those of partition 0 of the topic "t" from keys and values. "" is a null.
func records(texts ...string) (all []connect.Record) {
	for pair := range slices.Chunk(texts, 2) {
		r := connect.Record{Topic: "t", Offset: int64(len(all))}
		if pair[0] != "" {
			r.Key = []byte(pair[0])
		}
		if pair[1] != "" {
			r.Value = []byte(pair[1])
		}
		all = append(all, r)
	}
	return all
}

// write runs a task over records, and returns the offsets that are rejected. It tolerates all but the value "fatal".
func write(t *testing.T, sink web.Sink, all []connect.Record) (rejected []int64, _ error) {
	sink.Backoff = time.Millisecond
	task := connecttest.NewTask(t).Task
	task.Reject = func(r connect.Record, cause error) error {
		if rejected = append(rejected, r.Offset); string(r.Value) == "fatal" {
			return cause
		}
		return nil
	}
	w := must(must(connect.Complete(sink)).Open(t.Context(), task))
	defer w.Close()
	err := errors.Join(w.Write(t.Context(), all), w.Flush(t.Context()))
	return rejected, err
}

// serve starts a server that handles one request at a time.
func serve(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, body string)) *httptest.Server {
	var mu sync.Mutex
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			mu.Lock()
			defer mu.Unlock()
			handle(w, r, string(body))
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func TestRecordsBecomeRequests(t *testing.T) {
	for _, c := range []struct {
		name     string
		sink     web.Sink
		records  []connect.Record
		want     []string
		rejected []int64
	}{
		{
			name: "a value is a body", records: records("", `{"a": 1}`, "k", "", "", "text", "", "\xff"),
			want: []string{`POST / t+0+0 application/json {"a": 1}`, "POST / t+0+2 text/plain; charset=utf-8 text", "POST / t+0+3 application/octet-stream \xff"},
		},
		{
			name:    "keys stay text in a URL",
			sink:    web.Sink{URL: "/${topic}/${key}?k=${key}", Method: "put", Nulls: "delete", Headers: map[string]string{"content-type": "x/y"}},
			records: records("../a b?&#${topic}", "1", `{"id":"7"}`, "", "..", "1", "", "1"), rejected: []int64{2, 3},
			want: []string{"PUT /t/..%2Fa%20b%3F%26%23%24%7Btopic%7D?k=..%2Fa%20b%3F%26%23%24%7Btopic%7D t+0+0 x/y 1", "DELETE /t/7?k=7 t+0+1 x/y "},
		},
		{
			name: "a batch is an array", sink: web.Sink{BatchSize: 3}, records: records("", "{\n}", "", `say "hi"`, "", "1.10", "", "2"),
			want: []string{`POST / t+0+0-2 application/json [{},"say \"hi\"",1.10]`, "POST / t+0+3 application/json [2]"},
		},
		{
			name: "a batch is lines, of one URL and a bounded size", sink: web.Sink{URL: "/${key}", BatchSize: 9, BatchBytes: 2, BatchFormat: "jsonl"},
			records: records("a", "1", "b", "2", "b", "3", "b", "4"),
			want:    []string{"POST /a t+0+0 application/x-ndjson 1\n", "POST /b t+0+1-2 application/x-ndjson 2\n3\n", "POST /b t+0+3 application/x-ndjson 4\n"},
		},
		{
			name: "a refused batch is divided", sink: web.Sink{BatchSize: 9, Nulls: "fail"},
			records: records("", "1", "", "2", "", "bad", "", "3", "", "\xff", "k", ""), rejected: []int64{2, 4, 5},
			want: []string{"POST / t+0+0-1 application/json [1,2]", "POST / t+0+3 application/json [3]"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			c.sink.URL = serve(t, func(w http.ResponseWriter, r *http.Request, body string) {
				if strings.Contains(body, "bad") {
					w.WriteHeader(http.StatusUnprocessableEntity)
					return
				}
				got = append(got, fmt.Sprint(r.Method, " ", r.RequestURI, " ", r.Header.Get("Idempotency-Key"), " ", r.Header.Get("Content-Type"), " ", body))
				if r.Method == http.MethodDelete {
					w.WriteHeader(http.StatusNotFound)
				}
			}).URL + c.sink.URL
			rejected, err := write(t, c.sink, c.records)
			if diff := cmp.Diff(c.want, got); diff != "" || err != nil || !slices.Equal(rejected, c.rejected) {
				t.Errorf("rejected are %v, want %v; the error is %v; requests (-want +got):\n%s", rejected, c.rejected, err, diff)
			}
		})
	}
}

func TestAStatusIsRetriedOrRejectsOrFailsTheTask(t *testing.T) {
	for want, statuses := range map[string][]int{
		"retried": {408, 429, 500, 503, 0}, "rejected": {400, 409, 413, 422}, "failed": {301, 307, 401, 403, 404, 405, 415},
	} {
		for _, status := range statuses {
			var keys []string
			s := serve(t, func(w http.ResponseWriter, r *http.Request, _ string) {
				if keys = append(keys, r.Header.Get("Idempotency-Key")); len(keys) == 1 && status == 0 {
					panic(http.ErrAbortHandler)
				} else if len(keys) == 1 {
					w.Header().Set("Location", "/elsewhere")
					http.Error(w, fmt.Sprint(r.RequestURI, r.Header.Get("Authorization")), status)
				}
			})
			rejected, err := write(t, web.Sink{URL: s.URL + "/hooks/s3cret?key=s3cret", Token: "s3cret-token"}, records("", "1"))
			got := map[string]bool{
				"retried":  err == nil && rejected == nil && slices.Equal(keys, []string{"t+0+0", "t+0+0"}),
				"rejected": err == nil && len(rejected) == 1 && len(keys) == 1,
				"failed":   err != nil && rejected == nil && len(keys) == 1 && strings.Contains(err.Error(), strconv.Itoa(status)),
			}
			if !got[want] || strings.Contains(fmt.Sprint(err), "s3cret") {
				t.Errorf("status %d: %d requests, rejected %v, error %v; want it %s, and no secret", status, len(keys), rejected, err, want)
			}
		}
	}
}

func TestNoRecordOvertakesOneThatStopsTheTask(t *testing.T) {
	requests := 0
	s := serve(t, func(w http.ResponseWriter, _ *http.Request, _ string) {
		requests++
		w.WriteHeader(http.StatusBadRequest)
	})
	if _, err := write(t, web.Sink{URL: s.URL}, records("", "fatal", "", "next")); err == nil || requests != 1 {
		t.Errorf("%d requests, and the error is %v; want one, and its refusal", requests, err)
	}
}

func TestRequestsAreParallelUpToALimitAndInOrder(t *testing.T) {
	for _, order := range []string{"partition", "key"} {
		var all []connect.Record
		want, got := map[string][]string{}, map[string][]string{}
		for n := range 200 {
			r := connect.Record{Topic: "t", Offset: int64(n), Key: fmt.Append(nil, n%20), Value: fmt.Append(nil, n)}
			if order == "partition" {
				r.Partition = int32(n % 20)
			}
			all, want["/"+string(r.Key)] = append(all, r), append(want["/"+string(r.Key)], string(r.Value))
		}
		var mu sync.Mutex
		running, most, full := 0, 0, make(chan struct{})
		s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			mu.Lock()
			if running++; running > most {
				if most = running; most == 3 {
					close(full)
				}
			}
			mu.Unlock()
			<-full
			body := must(io.ReadAll(r.Body))
			mu.Lock()
			defer mu.Unlock()
			running, got[r.URL.Path] = running-1, append(got[r.URL.Path], string(body))
		}))
		_, err := write(t, web.Sink{URL: s.URL + "/${key}", Order: order, Parallel: 3, Retries: -1}, all)
		s.Close()
		if diff := cmp.Diff(want, got); diff != "" || err != nil || most != 3 {
			t.Errorf("by %s: %d at a time, want 3; the error is %v; values (-want +got):\n%s", order, most, err, diff)
		}
	}
}
