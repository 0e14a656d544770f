// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Mechanisms lists the supported SASL mechanisms, for help texts.
const Mechanisms = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"

// A SASL configures authentication. The zero value means none.
type SASL struct {
	Mechanism string // one of Mechanisms, or ""
	User      string
	Password  string
	// Token returns the token for OAUTHBEARER. It is called each time a connection needs one.
	Token func(ctx context.Context) (string, error)
	// Extensions are sent with the token of OAUTHBEARER (KIP-342).
	Extensions map[string]string
}

// Complete fills in defaults: the mechanism is PLAIN if there is a user, and for OAUTHBEARER the password serves as the
// token.
func (s SASL) Complete() SASL {
	s.Mechanism = strings.ToUpper(s.Mechanism)
	switch {
	case s.Mechanism == "" && s.User != "":
		s.Mechanism = "PLAIN"
	case s.Mechanism == "OAUTHBEARER" && s.Token == nil && s.Password != "":
		token := s.Password
		s.Token = func(context.Context) (string, error) { return token, nil }
	}
	return s
}

// Client returns s as a franz-go mechanism, or nil for the zero value.
func (s SASL) Client() (sasl.Mechanism, error) {
	if err := s.checkExtensions(); err != nil {
		return nil, err
	}
	switch s.Mechanism {
	case "":
		return nil, nil
	case "PLAIN":
		return plain.Auth{User: s.User, Pass: s.Password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: s.User, Pass: s.Password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: s.User, Pass: s.Password}.AsSha512Mechanism(), nil
	case "OAUTHBEARER":
		if s.Token == nil {
			return nil, errors.New("SASL mechanism OAUTHBEARER needs a token")
		}
		return bearer{oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			token, err := s.Token(ctx)
			return oauth.Auth{Token: token, Extensions: s.Extensions}, err
		})}, nil
	}
	return nil, fmt.Errorf("SASL mechanism %q is not one of %s", s.Mechanism, Mechanisms)
}

// The syntax of extensions, by RFC 7628, section 3.1.
var (
	extensionName  = regexp.MustCompile(`^[A-Za-z]+$`)
	extensionValue = regexp.MustCompile(`^[ -~\t\r\n]+$`)
)

func (s SASL) checkExtensions() error {
	for name, value := range s.Extensions {
		switch {
		case s.Mechanism != "OAUTHBEARER":
			return errors.New("SASL extensions are for the mechanism OAUTHBEARER")
		case !extensionName.MatchString(name) || name == "auth":
			return fmt.Errorf(`SASL extension %.100q: a name has only letters, and is not "auth"`, name)
		case !extensionValue.MatchString(value):
			return fmt.Errorf("SASL extension %.100q: the value is empty, or not printable ASCII", name)
		}
	}
	return nil
}
