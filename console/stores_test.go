// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// startCounts starts a count of visits. It returns the address of the store, and a function that writes a visit.
func startCounts(t *testing.T) (store string, visit func(key string)) {
	t.Helper()
	top := processor.NewTopology("asked")
	kstream.From(top, visits).GroupByKey().Count("counts").Index("by-count", func(n int64) int64 { return n })
	i, err := millrace.Start(context.Background(), top, millrace.Config{ // which is closed in order
		HTTP: "127.0.0.1:0", Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInstance(t, i) })
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return i.ConsoleURL() + "api/stores/counts/", func(key string) {
		value, err := visits.ValueSerde().Encode(1)
		if err == nil {
			err = client.ProduceSync(t.Context(), &kgo.Record{Topic: visits.Name(), Key: []byte(key), Value: value}).FirstErr()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// awaitLine reads an answer up to a line with a text.
func awaitLine(t *testing.T, lines *bufio.Scanner, text string) {
	t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	t.Fatalf("no line has %s: %v", text, lines.Err())
}

func TestRowsAreSelectedByAnIndex(t *testing.T) {
	store, visit := startCounts(t)
	for _, key := range []string{"ann", "bob", "ann"} {
		visit(key)
	}
	after := "&stale=true&after=" + visits.Name() + ":0:2"
	for _, c := range []struct {
		url    string
		status int
		want   string
	}{
		{store + "rows?index=by-count&from=2" + after, http.StatusOK, `"indexed":{"by-count":2}}` + "\n" + `{"end":true,"rows":1`},
		{store + "row?index=by-count&key=1" + after, http.StatusOK, `"key":"bob"`},
		{store + "rows?index=by-count&key=x", http.StatusBadRequest, "is not a 64-bit integer"},
		{store + "rows?stale=yes", http.StatusBadRequest, "want true or false"},
		{strings.TrimSuffix(store, "/counts/"), http.StatusOK, `"indexes":[{"name":"by-count","type":"integer"}]`},
	} {
		if status, text := answerOf(t, c.url); status != c.status || !strings.Contains(text, c.want) {
			t.Errorf("%s: %d %s; want %d %s", c.url, status, text, c.status, c.want)
		}
	}
}

func TestAThousandWatchesLeaveRoomForScans(t *testing.T) {
	store, visit := startCounts(t)
	client := http.Client{Timeout: testkit.Patience}
	var watches []*bufio.Scanner
	for range 1000 {
		resp, err := client.Get(store + "watch") //nolint:noctx // of this test's own server
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		watches = append(watches, bufio.NewScanner(resp.Body))
		awaitLine(t, watches[len(watches)-1], "caught-up")
	}
	if status, text := answerOf(t, store+"watch"); status != http.StatusTooManyRequests || !strings.Contains(text, "1000 watches are open") {
		t.Errorf("one more gets %d %s", status, text)
	}
	visit("ann")
	for _, lines := range watches {
		awaitLine(t, lines, `"ann"`)
	}
	if status, text := answerOf(t, store+"rows"); status != http.StatusOK || !strings.Contains(text, `"ann"`) {
		t.Errorf("a scan gets %d %s", status, text)
	}
}

// The scans wait for a record that is written once one of them was refused: so all places were taken.
func TestScansWaitForAPlaceUntilTheirTimeout(t *testing.T) {
	store, visit := startCounts(t)
	var scans sync.WaitGroup
	for range 150 {
		scans.Go(func() {
			if status, text := answerOf(t, fmt.Sprintf("%srows?timeout=2m&after=%s:0:0", store, visits.Name())); status != http.StatusOK || !strings.Contains(text, `"ann"`) {
				t.Errorf("a scan gets %d %s", status, text)
			}
		})
	}
	for deadline := time.Now().Add(testkit.Patience); ; {
		status, text := answerOf(t, store+"rows?timeout=10ms")
		if status == http.StatusTooManyRequests && strings.Contains(text, "100 scans are open") {
			break
		}
		if time.Now().After(deadline) {
			t.Errorf("no scan is refused; the last gets %d %s", status, text)
			break
		}
	}
	visit("ann")
	scans.Wait()
}
