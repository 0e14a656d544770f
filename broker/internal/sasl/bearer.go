// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"context"
	"strings"
	"time"
)

// invalidToken is the only detail that a client gets about a rejected token.
const invalidToken = `{"status":"invalid_token"}`

// bearer is the exchange of RFC 7628. Extensions (KIP-342) are ignored.
//
//	n,, ^A auth=Bearer TOKEN ^A key=value ^A ^A
func (s *Server) bearer(ctx context.Context, now time.Time, message string) (step, error) {
	actsFor, pairs, ok := cutHeader(message)
	_, auth, _ := strings.Cut(pairs, "\x01auth=")
	auth, _, _ = strings.Cut(auth, "\x01")
	scheme, token, _ := strings.Cut(auth, " ")
	if !ok || !strings.EqualFold(scheme, "Bearer") {
		return step{}, errMalformed
	}
	user, until, err := s.cfg.VerifyToken(ctx, now, strings.TrimSpace(token))
	if err != nil {
		return step{reply: invalidToken}, err
	}
	if actsFor != "" && actsFor != user {
		return step{}, errActsFor
	}
	return step{user: user, until: until}, nil
}
