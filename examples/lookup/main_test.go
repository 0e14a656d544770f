// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/examples/internal/live"
	"github.com/millrace/millrace/processor"
)

func TestOrdersGetNamesFromAServiceThatFailsAtTimes(t *testing.T) {
	var askedForAnn atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := r.FormValue("id"); id == "broken" || id == "ann" && !askedForAnn.Swap(true) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		directory(w, r)
	}))
	t.Cleanup(service.Close)
	run := live.Start(t, topology(service.URL))
	run.Send(Orders, []processor.Record[string, string]{
		{Key: "ann", Value: "pencil"}, {Key: "broken", Value: "glue"}, {Key: "bob", Value: "ink"}, {Key: "eve", Value: "paper"},
	}...)
	var got []string
	for _, r := range run.Read(Addressed, 3) {
		got = append(got, r.Value)
	}
	if want := []string{"pencil for Ann Archer", "ink for Bob Baker", "paper for an unknown customer"}; !slices.Equal(got, want) {
		t.Errorf("addressed = %q, want %q", got, want)
	}
	if letters := run.Read(Unaddressed, 1); letters[0].Value != "glue" {
		t.Errorf("unaddressed = %v, want the order of glue", letters)
	}
}
