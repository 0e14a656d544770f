// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestAnInstanceTakesCommandsOnlyWhereItIsToldTo(t *testing.T) {
	for _, control := range []bool{true, false} {
		topology := processor.NewTopology("copy")
		kstream.From(topology, topic.Of[string, string]("in")).To(topic.Of[string, string]("out"))
		addr := testkit.FreeAddr(t)
		i, err := millrace.Start(t.Context(), topology, millrace.Config{
			Metrics: addr, Control: control, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)},
		})
		if err != nil {
			t.Fatal(err)
		}
		do := func(method, path, site string) (int, string) {
			t.Helper()
			r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Sec-Fetch-Site", site)
			answer, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			text, _ := io.ReadAll(answer.Body)
			return answer.StatusCode, string(text)
		}
		testkit.Until(t, "the program is ready", func() bool { code, _ := do("GET", "/readyz", "none"); return code == http.StatusOK })
		done, foreign := http.StatusOK, http.StatusForbidden
		if !control {
			done, foreign = http.StatusNotFound, http.StatusNotFound
		}
		for _, tt := range []struct {
			path, site string
			code       int
			paused     bool
		}{
			{"/pause", "none", done, control},
			{"/resume", "cross-site", foreign, control}, // by a page of somebody else, in a browser
			{"/resume", "none", done, false},
		} {
			if code, text := do("POST", tt.path, tt.site); code != tt.code || i.App.Paused() != tt.paused {
				t.Errorf("control %v: %s from %s: %d %s, paused %v; want %d, %v", control, tt.path, tt.site, code, text, i.App.Paused(), tt.code, tt.paused)
			}
		}
		if _, text := do("GET", "/metrics", "none"); !strings.Contains(text, `millrace_app_paused{app="copy"} 0`) {
			t.Error("/metrics does not say that the instance is not paused")
		}
		if err := i.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
