// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/registry/internal/api"
	"github.com/millrace/millrace/registry/internal/policy"
	"github.com/millrace/millrace/registry/internal/store"
)

const (
	mediaType    = "application/vnd.schemaregistry.v1+json"
	maxBodyBytes = 16 << 20
	// largeBodyBytes is the body size above which requests are served one at a time. Parsing a schema takes hundreds of
	// times the body's size in memory.
	largeBodyBytes = 256 << 10
)

// ServeHTTP serves the registry's HTTP API.
func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	began, pattern, status := time.Now(), "other", http.StatusOK
	var body []byte
	routed, err := r.admit(w, req)
	if err == nil {
		pattern = routed.Pattern()
		body, err = r.answer(req, routed)
	}
	if err != nil {
		refusal := r.apiError(req, err)
		status, body = refusal.Code.Status(), subjects.Encode(refusal)
	} else if body == nil {
		status = http.StatusNoContent
	}
	r.metrics.count(pattern, status, time.Since(began))
	w.Header().Set("Content-Type", contentType(req.Header.Get("Accept")))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	w.Write(body) //nolint:errcheck // the client has gone
}

func contentType(accepted string) string {
	if strings.Contains(accepted, "application/json") && !strings.Contains(accepted, mediaType) {
		return "application/json"
	}
	return mediaType
}

// admit authenticates, routes and reads a request. It rejects cross-site requests from browsers.
func (r *Registry) admit(w http.ResponseWriter, req *http.Request) (*api.Request, error) {
	foreign := clientconfig.CheckHost(req)
	switch user, password, _ := req.BasicAuth(); {
	case r.cfg.User != "" && !clientconfig.SameSecret(user+":"+password, r.cfg.User+":"+r.cfg.Password):
		w.Header().Set("WWW-Authenticate", `Basic realm="schema registry", charset="UTF-8"`)
		return nil, policy.Errorf(http.StatusUnauthorized, "The user or password is missing or wrong")
	case r.cfg.User == "" && !r.public && foreign != nil:
		return nil, policy.Errorf(http.StatusForbidden, "%v, or set a password", foreign)
	case new(http.CrossOriginProtection).Check(req) != nil:
		return nil, policy.Errorf(http.StatusForbidden, "Pages of other sites can't change the registry")
	}
	routed, err := api.Route(req.Method, req.URL)
	if err == nil {
		routed.Body, err = readBody(w, req)
	}
	return routed, err
}

// readBody returns the body as UTF-8. The body may come from a file with a byte order mark.
func readBody(w http.ResponseWriter, req *http.Request) ([]byte, error) {
	if req.Body == nil || req.Body == http.NoBody {
		return nil, nil
	}
	body, err := io.ReadAll(charset.NewReader(http.MaxBytesReader(w, req.Body, maxBodyBytes)))
	switch _, tooLong := errors.AsType[*http.MaxBytesError](err); {
	case tooLong:
		return nil, policy.Errorf(policy.TooLarge, "The request is longer than %d MiB", maxBodyBytes>>20)
	case err != nil:
		return nil, policy.Errorf(http.StatusBadRequest, "The request's body can't be read: %v", err)
	case !utf8.Valid(body):
		return nil, policy.Errorf(http.StatusBadRequest, "The request's body is not UTF-8")
	}
	return body, nil
}

func (r *Registry) answer(req *http.Request, routed *api.Request) ([]byte, error) {
	if len(routed.Body) > largeBodyBytes {
		select {
		case r.largeBodyLock <- struct{}{}:
			defer func() { <-r.largeBodyLock }()
		case <-req.Context().Done():
			return nil, req.Context().Err()
		}
	}
	var answer api.Answer
	decide := func(c *subjects.Change) (err error) {
		answer, err = routed.Answer(policy.Registry{Change: c, Level: r.cfg.Compatibility})
		return err
	}
	written, err := r.store.Do(req.Context(), decide)
	// Before responding "not found", which clients treat as final, catch up with the topic and try again. Another
	// registry may have just added the item.
	if e, ok := errors.AsType[*policy.Error](err); ok && e.Code.Status() == http.StatusNotFound {
		if err = r.store.Sync(req.Context()); err == nil {
			written, err = r.store.Do(req.Context(), decide)
		}
	}
	if written {
		r.cfg.Logger.With("method", req.Method, "path", req.URL.Path, "client", req.RemoteAddr).Info("registry changed", answer.Facts...)
	}
	return answer.Body, err
}

// apiError converts an error to a response body, and logs the errors that matter to an administrator.
func (r *Registry) apiError(req *http.Request, err error) *policy.Error {
	if e, ok := errors.AsType[*policy.Error](err); ok {
		if e.Code == policy.Incompatible {
			r.cfg.Logger.Info("incompatible schema rejected", "path", req.URL.Path, "client", req.RemoteAddr)
		}
		return e
	}
	if req.Method != http.MethodGet {
		r.cfg.Logger.Warn("a request to the registry has failed", "method", req.Method, "path", req.URL.Path, "err", err)
	}
	code := policy.StoreFailed
	switch {
	case errors.Is(err, store.ErrTooLarge):
		code = policy.TooLarge
	case errors.Is(err, context.DeadlineExceeded):
		code = policy.TimedOut
	}
	return &policy.Error{Code: code, Message: err.Error()}
}
