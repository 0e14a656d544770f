// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
)

// Who plays sees the own total grow with each throw, and then on the board.
func TestAPlayerSeesTheOwnPointsAtOnceAndOnTheBoard(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	top, totals := topology()
	app, err := millrace.Start(ctx, top, millrace.Config{
		HTTP: "127.0.0.1:0", Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)},
		OnStart: func(ctx context.Context, in *millrace.Instance) error { return serve(ctx, in, totals) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := app.Close(context.WithoutCancel(ctx)); err != nil {
			t.Error(err)
		}
	}()
	game := app.ConsoleURL() + "game"
	testkit.Until(t, "the page is served", func() bool {
		resp, err := http.Get(game + "/") //nolint:noctx // of this test's own server
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})

	var sum int64
	for range 5 {
		resp, err := http.PostForm(game+"/play", url.Values{"player": {"<b>ann</b>"}}) //nolint:noctx // of this test's own server
		if err != nil {
			t.Fatal(err)
		}
		var answer struct{ Won, Total int64 }
		err = json.NewDecoder(resp.Body).Decode(&answer)
		_ = resp.Body.Close()
		if sum += answer.Won; err != nil || answer.Won < 1 || answer.Total != sum {
			t.Fatalf("%+v, %v, want a total of %d", answer, err, sum)
		}
	}
	await(ctx, t, game, place{"<b>ann</b>", sum})
}

// await reads the events of the board until it has a place.
func await(ctx context.Context, t *testing.T, address string, want place) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/board", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		var places []place
		if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok && json.Unmarshal([]byte(text), &places) == nil && len(places) == 1 && places[0] == want {
			return
		}
	}
	t.Fatalf("the board never has %+v: %v", want, lines.Err())
}
