// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/query"
)

// A countedResponse adds up the bytes of its body.
type countedResponse struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (c countedResponse) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

func TestOtherInstancesSendNoMoreRowsThanTheLimit(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var sent atomic.Int64
	all := startTimed(ctx, t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(countedResponse{w, &sent}, r) })
	})
	const last = 200 // a user's windows take over 6 KB
	clickEachMinute(ctx, t, all[0], []string{"a", "b", "c", "d", "e", "f"}, func(int) int { return last })
	check := func(what string, got, want []int) {
		t.Helper()
		if bytes := sent.Swap(0); !slices.Equal(got, want) || bytes > 1000 {
			t.Errorf("%s: minutes %v, for %d bytes; want %v, for at most 1000", what, got, bytes, want)
		}
	}
	sent.Store(0)
	for _, at := range all {
		check("all keys", minutesOf(t, at.windows.All(ctx, query.Limit(3))), []int{1, 2, 3})
		check("one key", minutesOf(t, at.windows.Fetch(ctx, "c", time.Time{}, time.Time{}, query.Backward(), query.Limit(2))), []int{last, last - 1})
		two := at.windows.Range(ctx, opt.None[string](), opt.None[string](), minute(7), minute(8), query.Limit(5))
		check("several keys", minutesOf(t, two), []int{7, 8, 7, 8, 7})

		rows, err := query.JSON(at.App, "windows")
		if err != nil {
			t.Fatal(err)
		}
		row, _, err := rows.Get(ctx, query.Selection{Key: opt.Some("c")})
		if err != nil {
			t.Fatal(err)
		}
		check("the latest window", []int{int(row.Timestamp / 60_000)}, []int{last})
	}
}
