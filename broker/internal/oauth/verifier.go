// SPDX-License-Identifier: Apache-2.0

// Package oauth verifies the signed tokens (JWT) of an OAuth provider, with the keys that the provider
// publishes (JWKS).
package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Config has the fields of broker.OAuth, which describes them.
type Config struct {
	KeysURL   string
	Issuer    string
	Audiences []string
	UserClaim string
	ClockSkew time.Duration
	Refresh   time.Duration
	Transport http.RoundTripper
}

// algorithms lists only asymmetric algorithms. With a symmetric one, anyone who can read the provider's keys could
// sign.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// A Verifier checks the tokens of one provider. It is safe for concurrent use.
type Verifier struct {
	cfg  Config
	keys *keyring
}

// Open fetches the provider's keys. [Verifier.Run] keeps them fresh.
func Open(ctx context.Context, cfg Config, log *slog.Logger) (*Verifier, error) {
	switch {
	case cfg.KeysURL == "":
		return nil, errors.New("OAUTHBEARER needs the address of the provider's keys (sasl.oauthbearer.jwks.endpoint.url)")
	case cfg.Issuer == "":
		return nil, errors.New("OAUTHBEARER needs the issuer of tokens (sasl.oauthbearer.expected.issuer)")
	case len(cfg.Audiences) == 0:
		return nil, errors.New("OAUTHBEARER needs the audience of tokens (sasl.oauthbearer.expected.audience)")
	}
	cfg.UserClaim = cmp.Or(cfg.UserClaim, "sub")
	cfg.ClockSkew = max(0, cmp.Or(cfg.ClockSkew, 30*time.Second))
	keys, err := openKeyring(ctx, cfg, log)
	return &Verifier{cfg: cfg, keys: keys}, err
}

// Run fetches the keys periodically and when a token needs an unknown key, until ctx ends.
func (v *Verifier) Run(ctx context.Context) { v.keys.run(ctx, cmp.Or(v.cfg.Refresh, time.Hour)) }

// Verify returns the user of a token, and when the user's session ends. If the token's key is unknown, it
// waits for the next fetch. Errors do not contain the token.
func (v *Verifier) Verify(ctx context.Context, now time.Time, token string) (user string, until time.Time, err error) {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if wrong, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return "", until, fmt.Errorf("the token's algorithm %.20q is not allowed", wrong.Got)
	}
	var claims jwt.Claims
	var all map[string]any
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&claims, &all) != nil {
		return "", until, errors.New("the token is not a well-formed JWT")
	}
	// Check the claims before the signature, so that a token of another provider causes no fetch of keys.
	if err := v.checkClaims(&claims, now); err != nil {
		return "", until, err
	}
	if err := v.checkSignature(ctx, parsed); err != nil {
		return "", until, err
	}
	if user, _ = all[v.cfg.UserClaim].(string); strings.TrimSpace(user) == "" {
		return "", until, fmt.Errorf("the token has no name in the claim %q", v.cfg.UserClaim)
	}
	if until = claims.Expiry.Time(); !until.After(now) {
		until = until.Add(v.cfg.ClockSkew)
	}
	return user, until, nil
}

func (v *Verifier) checkClaims(c *jwt.Claims, now time.Time) error {
	switch {
	case c.Issuer != v.cfg.Issuer:
		return fmt.Errorf("the token's issuer is %.200q, not %q", c.Issuer, v.cfg.Issuer)
	case !slices.ContainsFunc(v.cfg.Audiences, c.Audience.Contains):
		return fmt.Errorf("the token's audience is %.200q, not one of %q", strings.Join(c.Audience, ","), v.cfg.Audiences)
	case c.Expiry == nil:
		return errors.New("the token has no expiry")
	case !now.Add(-v.cfg.ClockSkew).Before(c.Expiry.Time()):
		return fmt.Errorf("the token has expired at %v", c.Expiry.Time().UTC())
	case now.Add(v.cfg.ClockSkew).Before(c.NotBefore.Time()):
		return fmt.Errorf("the token is not valid before %v", c.NotBefore.Time().UTC())
	}
	return nil
}

func (v *Verifier) checkSignature(ctx context.Context, token *jwt.JSONWebToken) error {
	id, algorithm := token.Headers[0].KeyID, token.Headers[0].Algorithm
	named := func(k jose.JSONWebKey) bool { return id != "" && k.KeyID == id }
	signed := func(k jose.JSONWebKey) bool {
		return (id == "" || named(k)) && (k.Algorithm == "" || k.Algorithm == algorithm) && token.Claims(k.Key) == nil
	}
	keys := v.keys.current()
	if slices.ContainsFunc(keys, signed) {
		return nil
	}
	fetched := v.keys.ask() // even if the key id is known: some providers give a new key the old id
	if slices.ContainsFunc(keys, named) {
		return fmt.Errorf("the token's signature or algorithm does not match the key %.100q", id)
	}
	select {
	case <-fetched:
	case <-ctx.Done():
		return fmt.Errorf("wait for the provider's keys: %w", ctx.Err())
	}
	if !slices.ContainsFunc(v.keys.current(), signed) {
		return fmt.Errorf("no key of the provider has signed the token, which names the key %.100q", id)
	}
	return nil
}
