// SPDX-License-Identifier: Apache-2.0

package securetest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The iss and aud claims of a Provider's tokens.
const (
	Issuer   = "https://login.test"
	Audience = "kafka"
)

// Password returns a user's password, which is also the user's client secret at a Provider.
func Password(user string) string { return user + "-secret" }

// A Provider is an OAuth provider. It publishes its keys as a JWKS, and issues a token signed with RS256 to every
// client that presents its [Password] in a client_credentials grant. It is safe for concurrent use.
type Provider struct {
	KeysURL, TokenURL          string
	KeyRequests, TokenRequests atomic.Int64

	t testing.TB

	mu       sync.Mutex
	keys     []signingKey // the last one signs
	lifetime time.Duration
}

type signingKey struct {
	id string
	*rsa.PrivateKey
}

// NewProvider serves on the loopback interface until the test ends.
func NewProvider(t testing.TB) *Provider {
	t.Helper()
	p := &Provider{t: t, lifetime: time.Hour}
	p.Rotate()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys", p.serveKeys)
	mux.HandleFunc("POST /token", p.serveToken)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	p.KeysURL, p.TokenURL = server.URL+"/keys", server.URL+"/token"
	return p
}

// Rotate signs with a new key from now on. The previous key stays published until the next Rotate.
func (p *Provider) Rotate() {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(p.t, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = append(p.keys[max(0, len(p.keys)-1):], signingKey{rand.Text(), key})
}

// SetLifetime sets how long new tokens are valid. Default: an hour.
func (p *Provider) SetLifetime(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lifetime = d
}

func (p *Provider) current() ([]signingKey, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keys, p.lifetime
}

// Token returns a valid token of a user.
func (p *Provider) Token(user string) string { return p.TokenWith(user, nil) }

// TokenWith is like Token, with claims that override the usual ones. A nil value removes a claim.
func (p *Provider) TokenWith(user string, claims map[string]any) string {
	keys, lifetime := p.current()
	key, now := keys[len(keys)-1], time.Now()
	all := map[string]any{"sub": user, "iss": Issuer, "aud": Audience, "iat": now.Unix(), "exp": now.Add(lifetime).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, v any) bool { return v == nil })
	signed := p.part(map[string]any{"alg": "RS256", "typ": "JWT", "kid": key.id}) + "." + p.part(all)
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, key.PrivateKey, crypto.SHA256, sum[:])
	check(p.t, err)
	return signed + "." + encode(signature)
}

func (p *Provider) part(fields map[string]any) string {
	text, err := json.Marshal(fields)
	check(p.t, err)
	return encode(text)
}

func (p *Provider) serveKeys(w http.ResponseWriter, _ *http.Request) {
	p.KeyRequests.Add(1)
	keys, _ := p.current()
	var set []map[string]string
	for _, k := range keys {
		set = append(set, map[string]string{
			"kty": "RSA", "use": "sig", "alg": "RS256", "kid": k.id,
			"n": encode(k.N.Bytes()), "e": encode(big.NewInt(int64(k.E)).Bytes()),
		})
	}
	respond(w, http.StatusOK, map[string]any{"keys": set})
}

func (p *Provider) serveToken(w http.ResponseWriter, r *http.Request) {
	p.TokenRequests.Add(1)
	user, secret, ok := r.BasicAuth()
	if !ok {
		user, secret = r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	}
	switch _, lifetime := p.current(); {
	case r.PostFormValue("grant_type") != "client_credentials":
		respond(w, http.StatusBadRequest, map[string]any{"error": "unsupported_grant_type"})
	case secret != Password(user):
		respond(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
	default:
		respond(w, http.StatusOK, map[string]any{
			"access_token": p.Token(user), "token_type": "Bearer", "expires_in": int(lifetime.Seconds()),
		})
	}
}

func respond(w http.ResponseWriter, status int, body map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

func encode(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }
