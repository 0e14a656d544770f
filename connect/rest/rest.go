// SPDX-License-Identifier: Apache-2.0

// Package rest serves the HTTP API of Kafka Connect for a worker, so that consoles, Kubernetes operators and scripts
// written for Kafka Connect work. Any worker of a group can serve any request.
//
// Anyone who can change connectors can access whatever the worker's process can: its files, its environment and the
// hosts on its network.
package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Config configures the API.
type Config struct {
	User, Password string // basic authentication for every path except /health. Default: none.
	// AnyHost accepts any Host header. By default, if the API has neither a password nor TLS, a request that arrives on
	// the loopback interface must have a loopback Host. That check protects against DNS rebinding by web pages of other
	// sites. Set AnyHost if a proxy on the same machine forwards the requests. Default: false.
	AnyHost bool
	Timeout time.Duration  // how long a request waits for the cluster. Default: 30s.
	Level   *slog.LevelVar // the worker's log level, for /admin/loggers. Default: none.
	Logger  *slog.Logger   // Default: slog.Default().
}

const maxBodyBytes = 4 << 20

type api struct {
	Config
	w        *connect.Worker
	mux      *http.ServeMux
	levelSet atomic.Pointer[int64] // when Level was last set, ms since the Unix epoch
}

// A handler serves one endpoint. It returns a status code and a body, which is encoded as JSON unless it is nil.
type handler func(*http.Request) (status int, body any, err error)

// Handler returns the API of a worker.
func Handler(w *connect.Worker, cfg Config) http.Handler {
	cfg.Timeout, cfg.Logger = cmp.Or(cfg.Timeout, 30*time.Second), cmp.Or(cfg.Logger, slog.Default())
	a := &api{Config: cfg, w: w, mux: http.NewServeMux()}
	paths := map[string]bool{}
	for pattern, h := range a.routes() {
		a.mux.Handle(pattern, a.serve(h))
		_, path, _ := strings.Cut(pattern, " ")
		paths[path] = true
	}
	for path := range paths {
		a.mux.Handle(path, a.reject(http.StatusMethodNotAllowed))
	}
	a.mux.Handle("/", a.reject(http.StatusNotFound))
	return a
}

func (a *api) routes() map[string]handler {
	const one = " /connectors/{name}"
	return map[string]handler{
		"GET /{$}":    a.root,
		"GET /health": a.health,

		"GET /connectors":                      a.list,
		"POST /connectors":                     a.create,
		"GET" + one:                            a.get(func(s connect.Status) any { return infoOf(s) }),
		"DELETE" + one:                         a.delete,
		"GET" + one + "/config":                a.get(func(s connect.Status) any { return s.Config }),
		"PUT" + one + "/config":                a.put,
		"PATCH" + one + "/config":              a.patch,
		"GET" + one + "/status":                a.get(func(s connect.Status) any { return a.stateOf(s) }),
		"PUT" + one + "/pause":                 a.setState(connect.Paused, http.StatusAccepted),
		"PUT" + one + "/resume":                a.setState(connect.Running, http.StatusAccepted),
		"PUT" + one + "/stop":                  a.setState(connect.Stopped, http.StatusNoContent),
		"POST" + one + "/restart":              a.restart,
		"GET" + one + "/tasks":                 a.get(func(s connect.Status) any { return tasksOf(s) }),
		"GET" + one + "/tasks/{task}/status":   a.taskStatus,
		"POST" + one + "/tasks/{task}/restart": a.restartTask,
		"GET" + one + "/topics":                a.topics,
		"PUT" + one + "/topics/reset":          a.resetTopics,
		"GET" + one + "/offsets":               a.offsets,
		"PATCH" + one + "/offsets":             a.alterOffsets,
		"DELETE" + one + "/offsets":            a.resetOffsets,

		"GET /connector-plugins":                          a.plugins,
		"GET /connector-plugins/{plugin}/config":          a.pluginOptions,
		"PUT /connector-plugins/{plugin}/config/validate": a.validate,

		"GET /admin/loggers":          a.loggers,
		"GET /admin/loggers/{logger}": a.logger,
		"PUT /admin/loggers/{logger}": a.setLevel,
	}
}

// ServeHTTP implements [http.Handler].
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), a.Timeout)
	defer cancel()
	r = r.Clone(ctx)
	// Accept a trailing slash, which the examples in Kafka Connect's documentation have.
	if path := r.URL.EscapedPath(); len(path) > 1 && strings.HasSuffix(path, "/") {
		r.URL.Path, r.URL.RawPath = strings.TrimSuffix(r.URL.Path, "/"), strings.TrimSuffix(r.URL.RawPath, "/")
	}
	if r.Body != nil {
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	}
	if err := a.admit(w, r); err != nil {
		a.respond(w, r, 0, nil, err)
		return
	}
	a.mux.ServeHTTP(w, r)
}

func (a *api) admit(w http.ResponseWriter, r *http.Request) error {
	foreign := clientconfig.CheckHost(r)
	switch user, password, _ := r.BasicAuth(); {
	case r.URL.Path == "/health":
	case a.User != "" && !clientconfig.SameSecret(user+":"+password, a.User+":"+a.Password):
		w.Header().Set("WWW-Authenticate", `Basic realm="connect", charset="UTF-8"`)
		return httpError(http.StatusUnauthorized, "The user or password is missing or wrong")
	case a.User == "" && !a.AnyHost && foreign != nil:
		return httpError(http.StatusForbidden, "%v, or set a password", foreign)
	case new(http.CrossOriginProtection).Check(r) != nil:
		return httpError(http.StatusForbidden, "Pages of other sites can't change connectors")
	}
	return nil
}

func (a *api) serve(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		status, body, err := h(r)
		a.respond(w, r, status, body, err)
	}
}

func (a *api) reject(status int) http.HandlerFunc {
	return a.serve(func(*http.Request) (int, any, error) {
		return 0, nil, httpError(status, "HTTP %d %s", status, http.StatusText(status))
	})
}

func (a *api) respond(w http.ResponseWriter, r *http.Request, status int, body any, err error) {
	if err != nil {
		apiErr := apiErrorOf(err)
		if status, body = apiErr.Code, apiErr; status >= http.StatusInternalServerError {
			a.Logger.Warn("a request to the connect worker has failed", "method", r.Method, "path", r.URL.Path, "err", err)
		}
	}
	if created, ok := body.(info); ok && status == http.StatusCreated {
		w.Header().Set("Location", created.location())
	}
	if body == nil {
		w.WriteHeader(status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

// apiError is the body of an error response.
type apiError struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

// maxMessage limits the length, in characters, of a message that quotes the request.
const maxMessage = 2000

func httpError(status int, format string, args ...any) error {
	return &apiError{status, fmt.Sprintf("%.*s", maxMessage, fmt.Sprintf(format, args...))}
}

func apiErrorOf(err error) *apiError {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e
	}
	status := http.StatusInternalServerError
	switch _, invalid := errors.AsType[*connect.ConfigError](err); {
	case invalid, errors.Is(err, connect.ErrNotStopped):
		status = http.StatusBadRequest
	case errors.Is(err, connect.ErrNotFound):
		status, err = http.StatusNotFound, httpError(http.StatusNotFound, "%v", err)
	case errors.Is(err, connect.ErrExists), errors.Is(err, connect.ErrFixed):
		status = http.StatusConflict
	}
	text := err.Error()
	if strings.HasPrefix(text, "connector ") { // scripts look for "Connector x already exists"
		text = "C" + text[1:]
	}
	return &apiError{status, text}
}

// decode parses the JSON body of a request. The body may come from a file with a byte-order mark.
func decode(r *http.Request, into any) error {
	var body []byte
	var err error
	if r.Body != nil {
		body, err = io.ReadAll(charset.NewReader(r.Body))
	}
	switch _, tooLong := errors.AsType[*http.MaxBytesError](err); {
	case tooLong:
		return httpError(http.StatusRequestEntityTooLarge, "The request is longer than %d MiB", maxBodyBytes>>20)
	case err != nil:
		return httpError(http.StatusBadRequest, "The request's body can't be read: %v", err)
	case len(bytes.TrimSpace(body)) == 0:
		return httpError(http.StatusBadRequest, "The request needs a body of JSON")
	case !utf8.Valid(body):
		return httpError(http.StatusBadRequest, "The request's body is not UTF-8")
	}
	if err := json.Unmarshal(body, into); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("line %d: %w", 1+bytes.Count(body[:min(syntax.Offset, int64(len(body)))], []byte("\n")), err)
		}
		return httpError(http.StatusBadRequest, "The request's body is not the JSON that is expected: %v", err)
	}
	return nil
}
