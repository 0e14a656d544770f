// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connect/httpopt"
)

func TestPausesGrowAndFollowRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // whose clock begins in the year 2000
		c := &Client{options: httpopt.Client{Retries: 5, Backoff: time.Second}, log: slog.New(slog.DiscardHandler)}
		asked := []string{"", "nonsense", "60", "Sat, 01 Jan 2000 00:10:00 GMT", "999999", ""}
		var seconds []int
		began := time.Now()
		err := c.Retry(t.Context(), func() error {
			seconds = append(seconds, int(time.Since(began).Seconds()))
			return &StatusError{Code: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {asked[len(seconds)-1]}}}
		})
		if want := []int{0, 1, 3, 63, 600, 4200}; !slices.Equal(seconds, want) || Status(err) != http.StatusTooManyRequests {
			t.Errorf("tries at %v s end with %v, want %v and the last refusal", seconds, err, want)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := c.Retry(ctx, func() error { return Temporary(errors.New("down")) }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a pause ends with %v, want the error of its context", err)
		}
	})
}

func FuzzAKeyWithOneFieldIsItsValue(f *testing.F) {
	for _, seed := range []string{`{"id":7}`, `{ "a\"" : "b}" }`, `{"a":1,"b":2}`, `{"a":{"b":1}}`, `{"a":1} `, `{}`, `{"a":1`, `"a"`, "a"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		want := string(key)
		var fields map[string]json.RawMessage
		if strings.HasPrefix(want, "{") && jsontext.Value(key).IsValid() && json.Unmarshal(key, &fields) == nil {
			for _, value := range fields {
				if len(fields) == 1 && value[0] != '{' && value[0] != '[' {
					want = string(value)
				}
			}
		}
		if text, err := jsontext.AppendUnquote(nil, want); err == nil {
			want = string(text)
		}
		if got := KeyText(key); string(got) != want {
			t.Errorf("KeyText(%q) = %q, want %q", key, got, want)
		}
	})
}
