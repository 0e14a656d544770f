// SPDX-License-Identifier: Apache-2.0

package reply_test

import (
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
)

// A writes notes each write of an answer, after the simulated time at which it came.
type writes struct {
	*httptest.ResponseRecorder
	began time.Time

	mu  sync.Mutex
	all []string
}

func (w *writes) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, time.Since(w.began).String()+" "+string(p))
	return len(p), nil
}

func TestAnEventAfterSilenceGoesAtOnceAndTheNextOnesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writes{ResponseRecorder: httptest.NewRecorder(), began: time.Now()}
		events := reply.NewEvents(w)
		for n, pause := range []time.Duration{time.Second, time.Millisecond, time.Millisecond, 20 * time.Second, time.Millisecond} {
			<-time.After(pause)
			if err := events.Send("n", n); err != nil {
				t.Fatal(err)
			}
		}
		events.Close()
		want := []string{
			"1s event: n\ndata: 0\n\n",
			"1.05s event: n\ndata: 1\n\nevent: n\ndata: 2\n\n",
			"16.05s :\n\n",
			"21.002s event: n\ndata: 3\n\n",
			"21.003s event: n\ndata: 4\n\n",
		}
		if !slices.Equal(w.all, want) {
			t.Errorf("got  %q\nwant %q", w.all, want)
		}
	})
}
