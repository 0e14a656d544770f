// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"errors"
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

func hosting(onStart func(context.Context, *millrace.Instance) error) (*processor.Topology, millrace.Config) {
	t := processor.NewTopology("host")
	kstream.From(t, topic.Of[string, string]("in")).To(topic.Of[string, string]("out"))
	return t, millrace.Config{HTTP: "127.0.0.1:0", OnStart: onStart, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
}

// call returns the status and the body of a response, or 0 and an error. headers are names and values.
func call(method, url string, headers ...string) (int, string) {
	r, err := http.NewRequestWithContext(context.Background(), method, url, http.NoBody)
	if err != nil {
		return 0, err.Error()
	}
	for r.Close = true; len(headers) > 0; headers = headers[2:] {
		r.Header.Set(headers[0], headers[1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(body)
}

var hello = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "hello "+r.PathValue("name")) })

func TestAnErrorOfOnStartEndsTheRun(t *testing.T) {
	broken := errors.New("broken")
	top, cfg := hosting(func(context.Context, *millrace.Instance) error { return broken })
	if err := millrace.Run(t.Context(), top, cfg); !errors.Is(err, broken) {
		t.Errorf("Run() = %v, want the error of OnStart", err)
	}
}

func TestAShutdownEndsRequestsThenOnStartThenTheApplication(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	urls, entered, release := make(chan string, 1), make(chan struct{}), make(chan struct{})
	var stateAtEnd processor.State
	top, cfg := hosting(func(ctx context.Context, in *millrace.Instance) error {
		err := errors.Join(in.Handle("/hello", hello), in.Handle("/slow", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			close(entered)
			<-release
			_, _ = io.WriteString(w, "finished")
		})))
		testkit.Until(t, "the application runs", func() bool { return in.App.State() == processor.Running })
		urls <- in.ConsoleURL()
		<-ctx.Done()
		stateAtEnd = in.App.State()
		return errors.Join(err, ctx.Err())
	})
	ended, slow := make(chan error, 1), make(chan string, 1)
	go func() { ended <- millrace.Run(ctx, top, cfg) }()
	url := <-urls
	go func() { _, body := call(http.MethodGet, url+"slow"); slow <- body }()
	<-entered
	interrupt()
	testkit.Until(t, "new requests are rejected", func() bool {
		status, _ := call(http.MethodGet, url+"hello")
		return status == http.StatusServiceUnavailable
	})
	close(release)
	if body, err := <-slow, <-ended; body != "finished" || err != nil || stateAtEnd != processor.Running {
		t.Errorf("the running request got %q, Run() = %v, and OnStart last saw the state %v", body, err, stateAtEnd)
	}
}

func TestCloseReportsAnOnStartThatDoesNotReturn(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	ctx, giveUp := context.WithCancel(t.Context())
	top, cfg := hosting(func(ctx context.Context, _ *millrace.Instance) error {
		<-ctx.Done()
		giveUp()
		<-release
		return nil
	})
	in, err := millrace.Start(t.Context(), top, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := in.Close(ctx); err == nil || !strings.Contains(err.Error(), "OnStart has not returned") {
		t.Errorf("Close() = %v", err)
	}
}

func TestEndpointsAreGuardedLikeTheConsoleAndCannotReplaceIt(t *testing.T) {
	top, cfg := hosting(nil)
	cfg.Engine.Queries.Token = "secret"
	in, err := millrace.Start(t.Context(), top, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { check(t, in.Close(t.Context())) }()
	if err := in.Handle("/api/hello/{name}", hello); err != nil {
		t.Fatal(err)
	}
	url := in.ConsoleURL() + "api/hello/ann"
	if status, body := call(http.MethodPost, url, "Authorization", "Bearer secret"); status != http.StatusOK || body != "hello ann" {
		t.Errorf("with the token: %d %s", status, body)
	}
	if status, body := call(http.MethodGet, url); status != http.StatusUnauthorized {
		t.Errorf("without the token: %d %s", status, body)
	}
	for _, pattern := range []string{"/", "GET /", "/peers/", "GET /api/stores", "GET /metrics", "/readyz", "/api/hello/{other}", "no-path"} {
		if err := in.Handle(pattern, hello); err == nil || !strings.Contains(err.Error(), pattern) {
			t.Errorf("Handle(%q) = %v, want an error that names the pattern", pattern, err)
		}
	}
}

func TestARunOverFilesDoesNotCallOnStart(t *testing.T) {
	f := newFolder(t, map[string]string{"sales.jsonl": `{"shop":"a","at":"2026-06-01T12:00:00Z"}` + "\n"})
	cfg := f.config()
	cfg.OnStart = func(context.Context, *millrace.Instance) error { return errors.New("called") }
	_, err := millrace.RunFiles(t.Context(), countSales(), cfg, millrace.Files{Inputs: f.bind("sales", "sales.jsonl")})
	check(t, err)
}

func TestAnEndpointNeedsAnAddress(t *testing.T) {
	top, cfg := hosting(func(_ context.Context, in *millrace.Instance) error { return in.Handle("/hello", hello) })
	cfg.HTTP = ""
	if err := millrace.Run(t.Context(), top, cfg); err == nil || !strings.Contains(err.Error(), "set --http") {
		t.Errorf("Run() = %v, want advice", err)
	}
}
