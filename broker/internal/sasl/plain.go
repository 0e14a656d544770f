// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/users"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// plain is the exchange of RFC 4616: authorization id, user and password, with NUL between them.
func (s *Server) plain(ctx context.Context, _ time.Time, message string) (step, error) {
	parts := strings.SplitN(message, "\x00", 4)
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return step{}, errMalformed
	}
	actsFor, user, password := parts[0], parts[1], parts[2]
	if actsFor != "" && actsFor != user {
		return step{}, errActsFor
	}
	select {
	case s.hashing <- struct{}{}:
		defer func() { <-s.hashing }()
	case <-ctx.Done():
		return step{}, fmt.Errorf("wait for other logins to finish: %w", ctx.Err())
	}
	if known, right := s.checkPassword(user, password); !known || !right {
		return step{}, wrongLogin(user, known)
	}
	return step{user: user}, nil
}

func (s *Server) checkPassword(user, password string) (known, right bool) {
	if s.cfg.Passwords == nil {
		image := s.cfg.Image()
		_, known = image.Users.Get(user)
		return known, users.HasPassword(image, user, password)
	}
	stored, known := s.cfg.Passwords[user]
	return known, clientconfig.SameSecret(stored, password)
}

// wrongLogin returns the error for a failed login. It omits an unknown user name, which may be a password in the wrong
// field.
func wrongLogin(user string, known bool) error {
	if !known {
		return errUnknownUser
	}
	return fmt.Errorf("wrong password of the user %.100q", user)
}
