// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Observer is notified of the outcome of each authentication attempt, before the client is.
type Observer interface {
	Authenticated(user string)
	Failed(ctx context.Context, cause error)
}

// maxLifetime caps a session's lifetime, so that it does not overflow in clients that count it in nanoseconds.
const maxLifetime = 10 * 365 * 24 * time.Hour

// A Session is the SASL state of one connection. A nil session stands for a listener without SASL, and rejects
// Handshake and Authenticate.
//
//	new --Handshake--> exchange --Authenticate--> authenticated
//	                    |   ^------Handshake---------'  if the session can expire
//	                    '--> over
type Session struct {
	server   *Server
	observer Observer

	mechanism string
	exchange  exchange // nil: none is in progress
	raw       bool     // messages arrive without a Kafka request header
	verdict   string   // the text to reject the client with; "" until the login has failed
	over      bool

	user  string
	until time.Time
}

// NewSession returns the session of a new connection.
func (s *Server) NewSession(o Observer) *Session { return &Session{server: s, observer: o} }

// User returns the name that the client has proved, or "".
func (s *Session) User() string { return s.user }

// Expired reports whether the client should have authenticated again by now.
func (s *Session) Expired(now time.Time) bool { return !s.until.IsZero() && now.After(s.until) }

// Over reports whether the connection must be closed after the current response.
func (s *Session) Over() bool { return s != nil && s.over }

// Raw reports whether the next frame is a bare SASL message without a Kafka header, to be passed to [Session.Next].
// Clients send such frames after version 0 of SaslHandshake.
func (s *Session) Raw() bool { return s.exchange != nil && s.raw }

// Allows reports whether the client may send a request. During a re-authentication the old session stays valid.
func (s *Session) Allows(key kmsg.Key, now time.Time) bool {
	switch {
	case key == kmsg.SASLHandshake, key == kmsg.SASLAuthenticate && s.exchange != nil:
		return true
	case s.user == "":
		return key == kmsg.ApiVersions && s.exchange == nil
	default:
		return s.verdict == "" && !s.Expired(now)
	}
}

// Handshake begins an exchange.
func (s *Session) Handshake(ctx context.Context, req *kmsg.SASLHandshakeRequest) *kmsg.SASLHandshakeResponse {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if s == nil || s.user != "" && s.until.IsZero() {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return resp
	}
	if s.exchange != nil {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		s.end(ctx, errors.New("a handshake in the middle of an exchange"))
		return resp
	}
	resp.SupportedMechanisms = s.server.cfg.Mechanisms
	if s.user != "" {
		resp.SupportedMechanisms = []string{s.mechanism}
	}
	if !slices.Contains(resp.SupportedMechanisms, req.Mechanism) {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		s.end(ctx, fmt.Errorf("the mechanism %.40q is not one of %v", req.Mechanism, resp.SupportedMechanisms))
		return resp
	}
	s.mechanism, s.exchange, s.raw = req.Mechanism, s.server.exchange(req.Mechanism), req.Version == 0
	return resp
}

// Authenticate responds to a message that arrives in a SaslAuthenticate request.
func (s *Session) Authenticate(ctx context.Context, now time.Time, req *kmsg.SASLAuthenticateRequest) *kmsg.SASLAuthenticateResponse {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	if s == nil || s.exchange == nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code, new("The connection has authenticated already, or its listener has no SASL")
		return resp
	}
	resp.SASLAuthBytes, resp.ErrorMessage = s.Next(ctx, now, req.SASLAuthBytes), new("")
	if s.over {
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(cmp.Or(s.verdict, s.rejectionText()))
	} else if s.exchange == nil && !s.until.IsZero() {
		resp.SessionLifetimeMillis = max(1, min(s.until.Sub(now), maxLifetime).Milliseconds())
	}
	return resp
}

// Next returns the reply to a message of the current exchange. The reply is empty if the message ends the session.
func (s *Session) Next(ctx context.Context, now time.Time, message []byte) []byte {
	if s.verdict != "" {
		s.over = true
		return nil
	}
	st, err := s.exchange(ctx, now, string(message))
	switch {
	case err != nil:
		s.verdict, s.over = st.reply, st.reply == ""
		s.observer.Failed(ctx, fmt.Errorf("%s: %w", s.mechanism, err))
	case st.user == "":
	case s.user != "" && st.user != s.user:
		s.verdict = "Cannot change principals during re-authentication"
		s.end(ctx, fmt.Errorf("the user %.100q has authenticated again as %.100q", s.user, st.user))
		return nil
	default:
		s.begin(now, st)
	}
	return []byte(st.reply)
}

func (s *Session) begin(now time.Time, proved step) {
	s.exchange, s.until = nil, proved.until
	s.user = strings.Clone(proved.user) // does not retain the message, which may hold a password
	if d := s.server.cfg.Lifetimes[s.mechanism]; d > 0 && (s.until.IsZero() || d < s.until.Sub(now)) {
		s.until = now.Add(d)
	}
	s.observer.Authenticated(s.user)
}

func (s *Session) end(ctx context.Context, cause error) {
	s.over = true
	s.observer.Failed(ctx, cause)
}

// rejectionText returns Kafka's text for wrong credentials, which scripts and users search for.
func (s *Session) rejectionText() string {
	if s.mechanism == Plain {
		return "Authentication failed: Invalid username or password"
	}
	during := "authentication"
	if s.user != "" {
		during = "re-authentication"
	}
	return "Authentication failed during " + during + " due to invalid credentials with SASL mechanism " + s.mechanism
}
