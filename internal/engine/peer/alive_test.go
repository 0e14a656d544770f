// SPDX-License-Identifier: Apache-2.0

package peer_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine/peer"
)

// A reply is what one request gets.
type reply func(*http.Request) (*http.Response, error)

func (r reply) RoundTrip(req *http.Request) (*http.Response, error) { return r(req) }

func failing(err error) reply {
	return func(*http.Request) (*http.Response, error) { return nil, err }
}

func answering(member string, closing <-chan struct{}) reply {
	return func(r *http.Request) (*http.Response, error) {
		var q peer.Alive
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			return nil, err
		}
		w := httptest.NewRecorder()
		q.Answer(r.Context(), w, func() string { return member }, closing)
		return w.Result(), nil
	}
}

func silent(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestOnlyAProcessThatRanAndRefusesIsDead(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	starts, runs, closes, restarted := answering("", nil), answering("a", nil), answering("a", closed), answering("b", nil)
	broken, refuses := failing(io.ErrUnexpectedEOF), failing(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
	for name, tt := range map[string]struct {
		replies []reply // the last one repeats
		dead    string
	}{
		"killed":                       {[]reply{runs, runs, broken, refuses}, "a"},
		"killed after a late start":    {[]reply{refuses, refuses, refuses, refuses, starts, runs, refuses}, "a"},
		"killed while it was paused":   {[]reply{runs, silent, silent, refuses}, "a"},
		"killed after a quick restart": {[]reply{runs, broken, refuses, restarted, refuses}, "b"},
		"running":                      {[]reply{runs}, ""},
		"closed":                       {[]reply{runs, closes, refuses}, ""},
		"paused or cut off":            {[]reply{runs, silent}, ""},
		"never reached":                {[]reply{refuses}, ""},
		"connections that break":       {[]reply{runs, broken}, ""},
		"short refusals":               {[]reply{runs, refuses, refuses, refuses, runs, refuses, refuses, refuses, runs}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, left := peer.Client{HTTP: &http.Client{}}, tt.replies
				c.HTTP.Transport = reply(func(r *http.Request) (*http.Response, error) {
					next := left[0]
					if len(left) > 1 {
						left = left[1:]
					}
					return next(r)
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				const addr = "a.invalid:8092"
				if got := c.AwaitEnd(ctx, addr, c.AwaitRunning(ctx, addr)); got != tt.dead {
					t.Errorf("AwaitEnd = %q, want %q", got, tt.dead)
				}
			})
		})
	}
}

func TestAHeldAnswerTellsOfAClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closing, w := make(chan struct{}), httptest.NewRecorder()
		go peer.Alive{Hold: true}.Answer(t.Context(), w, func() string { return "a" }, closing)
		synctest.Wait()
		close(closing)
		synctest.Wait()
		if w.Code != http.StatusNoContent || len(w.Header()) > 0 {
			t.Errorf("the answer is %d with %v, want one without a member", w.Code, w.Header())
		}
	})
}
