// SPDX-License-Identifier: Apache-2.0

// Package sasl is the server's side of SASL in the Kafka protocol: the handshake (KIP-43), the mechanisms
// PLAIN, SCRAM and OAUTHBEARER, and re-authentication (KIP-368). A client learns only that it has failed;
// the cause goes to an [Observer].
package sasl

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/users"
)

// The mechanisms.
const (
	Plain       = "PLAIN"
	Scram256    = "SCRAM-SHA-256"
	Scram512    = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
)

// CheckMechanisms rejects names of mechanisms that are not implemented.
func CheckMechanisms(names []string) error {
	for _, name := range names {
		switch name {
		case Plain, Scram256, Scram512, OAuthBearer:
		case "GSSAPI":
			return errors.New("GSSAPI (Kerberos) is not supported")
		default:
			return fmt.Errorf("unknown SASL mechanism %.40q: want %s, %s, %s or %s", name, Plain, Scram256, Scram512, OAuthBearer)
		}
	}
	return nil
}

// Config configures SASL for one listener.
type Config struct {
	Mechanisms []string
	Lifetimes  map[string]time.Duration // session lifetimes by mechanism; 0 means no limit
	Passwords  map[string]string        // passwords for PLAIN by user; if nil, the stored users apply
	Image      func() *meta.Image       // provides the stored users

	// VerifyToken checks an OAUTHBEARER token. It returns the token's user, and the end of the user's session.
	VerifyToken func(ctx context.Context, now time.Time, token string) (string, time.Time, error)
}

// A Server creates the sessions of one listener. It is safe for concurrent use.
type Server struct {
	cfg     Config
	hashing chan struct{} // semaphore for password hashing: unauthenticated clients get at most a quarter of the CPUs
}

// NewServer returns a server for mechanisms that have passed [CheckMechanisms].
func NewServer(cfg Config) *Server {
	return &Server{cfg: cfg, hashing: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4))}
}

// An exchange responds to the messages of one authentication attempt. Its errors contain no secret.
type exchange func(ctx context.Context, now time.Time, message string) (step, error)

// A step is the outcome of one message. If an error comes with a reply, the client gets the reply first, and the
// rejection after its next message.
type step struct {
	reply string
	user  string    // empty until the client has proved its identity
	until time.Time // when the authentication expires; zero means never
}

func (s *Server) exchange(mechanism string) exchange {
	switch mechanism {
	case Plain:
		return s.plain
	case Scram256:
		return (&scram{mechanism: users.SHA256, image: s.cfg.Image}).next
	case Scram512:
		return (&scram{mechanism: users.SHA512, image: s.cfg.Image}).next
	default:
		return s.bearer
	}
}

var (
	errMalformed   = errors.New("the message is malformed")
	errUnknownUser = errors.New("no user of that name has a password for the mechanism")
	errActsFor     = errors.New("the authorization id is not the user's own name")
)

// cutHeader splits the first message of SCRAM or OAUTHBEARER after its GS2 header (RFC 5801), and returns the header's
// authorization id. Channel binding is not offered.
func cutHeader(message string) (actsFor, rest string, ok bool) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) < 3 || parts[0] != "n" && parts[0] != "y" {
		return "", "", false
	}
	name, ok := strings.CutPrefix(parts[1], "a=")
	return unescape(name), parts[2], ok || name == ""
}

func unescape(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "=2C", ","), "=3D", "=")
}
