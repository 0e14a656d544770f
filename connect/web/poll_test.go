// SPDX-License-Identifier: Apache-2.0

package web_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/web"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// An exchange is a request that a server expects, and its answer.
type exchange struct {
	uri, body string // the uri is followed by the ETag, if the request must have one
	header    string // "Name: value"
	status    int
}

// A watchedOutput fails the test if a position has a secret.
type watchedOutput struct {
	connect.Output
	t *testing.T
}

func (o watchedOutput) Mark(part connect.Part, position any) error {
	if text := string(part) + string(must(json.Marshal(position))); strings.Contains(text, "s3cret") {
		o.t.Errorf("a secret is stored: %s", text)
	}
	return o.Output.Mark(part, position)
}

func TestAPollGoesOnWhereItWas(t *testing.T) {
	type run = []exchange
	for _, c := range []struct {
		name string
		poll web.Poll
		runs []run // each is a start of the task
		want []string
		err  string // of the last run
	}{
		{
			name: "an ETag saves the answer", want: []string{"1", "2", "3"},
			runs: []run{{{"/", "[1,2]", `ETag: "a"`, 200}}, {{`/"a"`, "", "", 304}}, {{`/"a"`, "[3]", "", 200}}, {{"/", "", "", 204}}},
		},
		{
			name: "links are followed, also after a failure", poll: web.Poll{URL: "/a?key=s3cret"}, want: []string{"1", "2", "3"},
			runs: []run{
				{{"/a?key=s3cret", "[1]", `Link: </x>; rel=prev; title="a, rel=next", <?key=s3cret&p=2,3>; rel="last next"`, 200}, {"/a?key=s3cret&p=2,3", "", "", 500}},
				{{"/a?key=s3cret&p=2,3", "[2]", "Link: <b>; rel=next", 200}, {"/b", "[3]", `ETag: "of one page"`, 200}},
				{{"/a?key=s3cret", "[]", "", 200}},
			},
		},
		{
			name: "tokens are followed, and an expired one is dropped", want: []string{`a={"id":"a"}`, `a={"id":"a"}`},
			poll: web.Poll{Items: "data.items", KeyField: "id", NextField: "@odata.next", NextParameter: "page"},
			runs: []run{
				{{"/", `{"data":{"items":[{"id":"a"}]},"@odata.next":"a+b"}`, "", 200}, {"/?page=a%2Bb", "", "", 503}},
				{{"/?page=a%2Bb", "", "", 410}, {"/", `{"data":{"items":[{"id":"a"}]},"@odata.next":2}`, "", 200}, {"/?page=2", `{"data":{"items":null},"@odata.next":null}`, "", 200}},
			},
		},
		{
			name: "a cursor skips what was sent, and no late item with its value", want: []string{`{"n":10}`, `{"n":9}`, `{"n":10,"late":1}`},
			poll: web.Poll{CursorField: "n", CursorParameter: "since", CursorInitial: "2"},
			runs: []run{
				{{"/?since=2", `[{"n":10}]`, "Link: </older>; rel=next", 200}, {"/older", "", "", 500}},
				{{"/older", `[{"n":9},{"n":1},{"none":1}]`, "", 200}, {"/?since=10", `[{"n":10}]`, "", 200}},
				{{"/?since=10", `[{"n":10},{"n":10,"late":1}]`, "", 200}},
				{{"/?since=10", `[{"n":10,"late":1},{"n":10}]`, "", 200}},
			},
		},
		{
			name: "times are compared as instants", poll: web.Poll{CursorField: "at", CursorInitial: "2026-01-01T10:00:00Z"},
			runs: []run{{{"/", `[{"at":"2026-01-01T11:00:00+02:00"},{"at":"2026-01-01T10:00:00.5Z"}]`, "", 200}}}, want: []string{`{"at":"2026-01-01T10:00:00.5Z"}`},
		},
		{
			name: "the answer has the cursor", poll: web.Poll{Items: "items", ItemsOptional: true, CursorInAnswer: "sync", CursorParameter: "s"}, want: []string{"1"},
			runs: []run{{{"/", `{"items":[1],"sync":"z"}`, "", 200}, {"/?s=z", `{"sync":"a"}`, "", 200}}, {{"/?s=a", `{}`, "", 200}}},
		},
		{name: "a redirect is followed", poll: web.Poll{Format: "lines"}, runs: []run{{{"/", "", "Location: /b", 302}, {"/b", "x\ny", "", 200}}}, want: []string{"x", "y"}},
		{name: "a redirect to another server is not", runs: []run{{{"/", "", "Location: OTHER", 302}}}, err: "302"},
		{name: "a page of another server is not asked", runs: []run{{{"/", "[1]", "Link: <OTHER>; rel=next", 200}}}, err: "same scheme and host"},
		{name: "pages in a circle end", runs: []run{{{"/", "", "Link: </b>; rel=next", 200}, {"/b", "1", "Link: </>; rel=next", 200}}}, want: []string{"1"}},
		{name: "a missing field is named", poll: web.Poll{Items: "itmes"}, runs: []run{{{"/", `{"items":[1]}`, "", 200}}}, err: `"itmes"`},
		{name: "half an answer is no answer", poll: web.Poll{Items: "a", ItemsOptional: true}, runs: []run{{{"/", `{"a":[1,`, "", 200}}}, err: "not JSON"},
	} {
		t.Run(c.name, func(t *testing.T) {
			other := serve(t, func(http.ResponseWriter, *http.Request, string) { t.Error("another server is asked") })
			expected := make(chan exchange, 10)
			s := serve(t, func(w http.ResponseWriter, r *http.Request, _ string) {
				e := exchange{status: http.StatusTeapot}
				if len(expected) > 0 {
					e = <-expected
				}
				if got := r.RequestURI + r.Header.Get("If-None-Match"); got != e.uri {
					t.Errorf("%s is asked, want %q", got, e.uri)
				}
				if name, value, ok := strings.Cut(e.header, ": "); ok {
					w.Header().Set(name, strings.ReplaceAll(value, "OTHER", other.URL))
				}
				w.WriteHeader(e.status)
				_, _ = io.WriteString(w, e.body)
			})
			c.poll.URL, c.poll.Once, c.poll.Retries, c.poll.Every = s.URL+c.poll.URL, true, -1, time.Hour
			out := connecttest.NewOutput()
			var err error
			for _, run := range c.runs {
				for _, e := range run {
					expected <- e
				}
				err = must(connect.Complete(c.poll)).Read(t.Context(), connecttest.NewTask(t).Task, watchedOutput{out, t})
				if out.Crash(); len(expected) > 0 {
					t.Fatalf("%s is not asked; the error is %v", (<-expected).uri, err)
				}
			}
			if got := texts(out.Records()); !slices.Equal(got, c.want) || (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("the records are %q, and the error is %v; want %q and %q", got, err, c.want, c.err)
			}
		})
	}
}
