// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/users"
)

// scram is the exchange of RFC 5802. An unknown user fails at the proof, like a wrong password, so a client cannot tell
// the two apart.
//
//	client: n,,n=USER,r=CLIENTNONCE
//	server: r=NONCE,s=SALT,i=ITERATIONS
//	client: c=HEADER,r=NONCE,p=PROOF
//	server: v=SIGNATURE
type scram struct {
	mechanism users.Mechanism
	image     func() *meta.Image

	header, user       string
	clientNonce, nonce string
	messages           string // the messages so far, which the proof covers
}

func (s *scram) next(_ context.Context, _ time.Time, message string) (step, error) {
	if s.messages == "" {
		return s.first(message)
	}
	return s.final(message)
}

func (s *scram) first(message string) (step, error) {
	actsFor, bare, ok := cutHeader(message)
	name, rest := cutAttribute(bare, "n=")
	clientNonce, extensions := cutAttribute(rest, "r=")
	s.user = unescape(name)
	switch {
	case !ok || name == "" || clientNonce == "":
		return step{}, errMalformed
	case actsFor != "" && actsFor != s.user:
		return step{}, errActsFor
	case strings.Contains(extensions, "tokenauth=true"):
		return step{}, errors.New("delegation tokens are not supported")
	}
	c, _ := s.mechanism.Lookup(s.image(), s.user)
	s.header, s.clientNonce, s.nonce = strings.TrimSuffix(message, bare), clientNonce, clientNonce+rand.Text()
	reply := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(c.Salt), c.Iterations)
	s.messages = bare + "," + reply
	return step{reply: reply}, nil
}

func (s *scram) final(message string) (step, error) {
	signed, encoded, ok := strings.Cut(message, ",p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	header, rest := cutAttribute(signed, "c=")
	// "biws" is "n,," in base64. Some clients send it here even if they have named an authorization id.
	if !ok || err != nil || header != "biws" && header != base64.StdEncoding.EncodeToString([]byte(s.header)) {
		return step{}, errMalformed
	}
	// librdkafka before 2.6.1 repeats its own part of the nonce. The proof still covers the server's part.
	if nonce, _ := cutAttribute(rest, "r="); nonce != s.nonce && nonce != s.clientNonce+s.nonce {
		return step{}, errors.New("the nonce does not belong to this exchange")
	}
	c, known := s.mechanism.Lookup(s.image(), s.user) // look it up again: the user may have been deleted
	signature, right := s.mechanism.Verify(c, s.messages+","+signed, proof)
	if !known || !right {
		return step{}, wrongLogin(s.user, known)
	}
	return step{reply: "v=" + base64.StdEncoding.EncodeToString(signature), user: s.user}, nil
}

// cutAttribute returns the value of the first attribute of a list, or "" if it lacks the prefix.
func cutAttribute(list, prefix string) (value, rest string) {
	if after, ok := strings.CutPrefix(list, prefix); ok {
		value, rest, _ = strings.Cut(after, ",")
	}
	return value, rest
}
