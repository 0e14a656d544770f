// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// maxTokenBytes limits the size of a token file and of a provider's response.
const maxTokenBytes = 1 << 20

// Tokens holds the values of the flags that say where OAUTHBEARER tokens come from. The zero value means no source.
type Tokens struct {
	File  string // read for each login, so that another program can renew it
	URL   string // of an OAuth provider; the SASL user and password are the client id and secret
	Scope string // requested from the provider

	Extensions string // in the syntax of [Pairs]; sent to the broker with each token
}

// Complete is like [SASL.Complete], and also makes s take its tokens from this source. The provider's certificate is
// verified against the system's certificate authorities and those in the file ca. Errors name the flag.
func (t Tokens) Complete(s SASL, ca string) (SASL, error) {
	login, err := t.source(s, ca)
	if login.Extensions = s.Extensions; err != nil || t.Extensions == "" {
		return login, err
	}
	if login.Extensions, err = Pairs(t.Extensions); err == nil {
		err = login.checkExtensions()
	}
	if err != nil {
		return s, fmt.Errorf("--token-extensions: %w", err)
	}
	return login, nil
}

// source returns s with its Token function set.
func (t Tokens) source(s SASL, ca string) (SASL, error) {
	switch {
	case t.File == "" && t.URL == "" && t.Scope == "":
		return s.Complete(), nil
	case t.Scope != "" && t.URL == "":
		return s, errors.New("--token-scope needs --token-url")
	case t.File != "" && t.URL != "":
		return s, errors.New("--token-file and --token-url exclude each other")
	case s.Mechanism != "" && !strings.EqualFold(s.Mechanism, "OAUTHBEARER"):
		return s, fmt.Errorf("--token-file and --token-url are for OAUTHBEARER, not for --sasl-mechanism %s", s.Mechanism)
	case t.File != "":
		_, err := t.fromFile(context.Background())
		return SASL{Mechanism: "OAUTHBEARER", Token: t.fromFile}, err
	}
	p, err := newProvider(t, s, ca)
	if err != nil {
		return s, err
	}
	return SASL{Mechanism: "OAUTHBEARER", Token: p.token}, nil
}

// fromFile reads the token file. Its errors are temporary, because a file that is being renewed may be empty or
// missing.
func (t Tokens) fromFile(context.Context) (string, error) {
	token, err := readToken(t.File)
	if err != nil {
		return "", temporaryError{fmt.Errorf("--token-file: %w", err)}
	}
	return token, nil
}

func readToken(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(charset.NewReader(f), maxTokenBytes+1))
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if token == "" || len(text) > maxTokenBytes || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' }) {
		return "", fmt.Errorf("%s must hold one token of at most 1 MiB, and nothing else", file)
	}
	return token, nil
}

// A temporaryError makes franz-go try the login again. It does not wrap its cause, because franz-go gives up if it
// finds a refused connection in the error chain.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }

// bearer is franz-go's OAUTHBEARER, but it reports a rejected token as a failed login, with the broker's reason (RFC
// 7628, section 3.2.2).
type bearer struct{ sasl.Mechanism }

func (b bearer) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	_, first, err := b.Mechanism.Authenticate(ctx, host)
	return b, first, err
}

func (bearer) Challenge(reason []byte) (done bool, _ []byte, _ error) {
	if len(reason) > 0 {
		return false, nil, fmt.Errorf("the broker rejects the token with %#.200q: %w", reason, kerr.SaslAuthenticationFailed)
	}
	return true, nil, nil
}
