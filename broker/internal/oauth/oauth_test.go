// SPDX-License-Identifier: Apache-2.0

package oauth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// A provider publishes one key among unusable ones, without a network. Without a key it is down.
type provider struct {
	key     atomic.Pointer[jose.JSONWebKey]
	fetches atomic.Int64
}

func (p *provider) RoundTrip(*http.Request) (*http.Response, error) {
	p.fetches.Add(1)
	key := p.key.Load()
	if key == nil {
		return nil, errors.New("down")
	}
	public, err := key.Public().MarshalJSON()
	w := httptest.NewRecorder()
	_, _ = fmt.Fprintf(w, "\ufeff"+`{"keys": [{"kty": "new"}, null, {"x5t": "?", %s]}`, public[1:])
	return w.Result(), err
}

func (p *provider) config() Config {
	return Config{KeysURL: "https://a:hush@login.test/keys?hush", Issuer: "login", Audiences: []string{"other", "kafka"}, Transport: p}
}

func newKey(id string) *jose.JSONWebKey {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return &jose.JSONWebKey{Key: key, KeyID: id, Algorithm: "ES256"}
}

type claims = map[string]any

func sign(t *testing.T, key *jose.JSONWebKey, other claims) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(claims{"sub": "shop", "iss": "login", "aud": "kafka", "exp": time.Now().Unix() + 600}).Claims(other).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// start returns a function that tells a token's user and the length of its session, or the error.
func start(t *testing.T, key *jose.JSONWebKey) (*provider, func(token string) string) {
	p := new(provider)
	p.key.Store(key)
	v, err := Open(t.Context(), p.config(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	go v.Run(t.Context())
	return p, func(token string) string {
		user, until, err := v.Verify(t.Context(), time.Now(), token)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(user, " ", time.Until(until))
	}
}

func TestEveryPartOfATokenIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, now := newKey("1"), time.Now().Unix()
		_, verify := start(t, key)
		for token, want := range map[string]string{
			sign(t, key, nil): "shop 10m",
			sign(t, &jose.JSONWebKey{Key: key.Key, Algorithm: "ES256"}, nil):          "shop",
			sign(t, key, claims{"aud": []string{"x", "kafka"}}):                       "shop",
			sign(t, key, claims{"exp": now - 10}):                                     "shop 20s",
			sign(t, key, claims{"exp": now - 30}):                                     "expired",
			sign(t, key, claims{"exp": nil}):                                          "no expiry",
			sign(t, key, claims{"nbf": now + 31}):                                     "not valid before",
			sign(t, key, claims{"iss": "login/"}):                                     "issuer",
			sign(t, key, claims{"aud": "x"}):                                          "audience",
			sign(t, key, claims{"sub": " "}):                                          "no name",
			sign(t, newKey("1"), nil):                                                 "signature",
			sign(t, &jose.JSONWebKey{Key: make([]byte, 32), Algorithm: "HS256"}, nil): `"HS256" is not allowed`,
			base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + ".e30.":  `"none" is not allowed`,
			"": "not a well-formed",
		} {
			if got := verify(token); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

func TestKeysFollowTheProviderAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := newKey("1"), newKey("2")
		p, verify := start(t, first)
		check := func(when string, key *jose.JSONWebKey, want bool) {
			if got := verify(sign(t, key, nil)); strings.HasPrefix(got, "shop") != want {
				t.Errorf("%s, key %s: %s", when, key.KeyID, got)
			}
		}
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() { check("before it is published", second, false) })
			time.Sleep(10 * time.Millisecond)
		}
		if wg.Wait(); p.fetches.Load() != 3 {
			t.Errorf("%d fetches, want 3", p.fetches.Load())
		}
		p.key.Store(second)
		check("after the rotation", second, true)
		check("after the rotation", first, false)
		p.key.Store(nil)
		time.Sleep(2 * time.Hour)
		check("while the provider is down", second, true)
		p.key.Store(first)
		time.Sleep(time.Minute)
		check("after it is withdrawn", second, false)
	})
}

func TestAProviderThatIsDownIsNamedWithoutSecrets(t *testing.T) {
	if _, err := Open(t.Context(), new(provider).config(), nil); fmt.Sprint(err) != "fetch keys from https://login.test/keys: down" {
		t.Error(err)
	}
}
