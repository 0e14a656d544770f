// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/securetest"
)

var shop = SASL{User: "shop", Password: "s3cret&+"}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestATokenFileIsReadForEachLogin(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(file, []byte("first"), 0o600))
	s, err := Tokens{File: file}.Complete(SASL{}, "")
	check(t, err)
	for text, want := range map[string]string{
		"a.b\n": "a.b", "\xef\xbb\xbf\r\nc.d\r\n\r\n": "c.d", "\xff\xfee\x00\n\x00": "e",
		"": "", "s3cret\nmore": "", `{"access_token":"s3cret"}`: "", strings.Repeat("x", maxTokenBytes+1): "",
	} {
		check(t, os.WriteFile(file, []byte(text), 0o600))
		got, err := s.Token(t.Context())
		if got != want || kgo.IsRetryableBrokerErr(err) != (want == "") || strings.Contains(fmt.Sprint(err), "s3cret") {
			t.Errorf("token of %.30q = %.30q, %v; want %q, or else an error that is retried", text, got, err, want)
		}
	}
}

func TestExtensionsAreSentWithTheToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(file, []byte("a.b"), 0o600))
	const flag = "logicalCluster=lkc-1, identityPoolId=pool-2"
	for tokens, login := range map[Tokens]SASL{
		{File: file, Extensions: flag}: {},
		{Extensions: flag}:             {Mechanism: "oauthbearer", Password: "a.b"},
		{File: file}:                   {Extensions: map[string]string{"logicalCluster": "lkc-1", "identityPoolId": "pool-2"}},
	} {
		login, err := tokens.Complete(login, "")
		check(t, err)
		mechanism, err := login.Client()
		check(t, err)
		_, first, err := mechanism.Authenticate(t.Context(), "broker.test")
		if want := "n,,\x01auth=Bearer a.b\x01identityPoolId=pool-2\x01logicalCluster=lkc-1\x01\x01"; err != nil || string(first) != want {
			t.Errorf("%+v sends %q, %v; want %q", tokens, first, err, want)
		}
	}
}

func TestMistakesInTheFlagsOfTokensAreNamed(t *testing.T) {
	for _, c := range []struct {
		tokens Tokens
		sasl   SASL
		want   string
	}{
		{Tokens{File: "missing"}, SASL{}, "--token-file: open missing"},
		{Tokens{File: "f", URL: "u"}, shop, "exclude each other"},
		{Tokens{File: "f"}, SASL{Mechanism: "PLAIN"}, "not for --sasl-mechanism PLAIN"},
		{Tokens{Extensions: "a=b"}, shop, "--token-extensions: SASL extensions are for the mechanism OAUTHBEARER"},
		{Tokens{Extensions: "s3cret"}, SASL{Mechanism: "OAUTHBEARER"}, "--token-extensions: want NAME=VALUE"},
		{Tokens{Extensions: "auth=s3cret"}, SASL{Mechanism: "OAUTHBEARER"}, `is not "auth"`},
		{Tokens{Extensions: "a=s3cret\x01b"}, SASL{Mechanism: "OAUTHBEARER"}, "not printable"},
		{Tokens{Scope: "kafka"}, shop, "needs --token-url"},
		{Tokens{URL: "login.test/token"}, shop, "want https://"},
		{Tokens{URL: "https://shop:s3cret@login.test"}, shop, "without a user"},
		{Tokens{URL: "https://login.test"}, SASL{}, "needs the client id"},
	} {
		_, err := c.tokens.Complete(c.sasl, "")
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "s3cret") {
			t.Errorf("%+v: %v, want %q and no secret", c.tokens, err, c.want)
		}
	}
}

// inMemory answers requests without a network.
type inMemory http.HandlerFunc

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func TestATokenIsRenewedEarlyAndOutlastsAnOutageOfItsProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := newProvider(Tokens{URL: "https://login.test"}, shop, "")
		check(t, err)
		begin := time.Now()
		for _, step := range []struct {
			minute, status int
			want           string // the minute in which the token was given
		}{{0, 200, "0"}, {29, 200, "0"}, {30, 200, "30"}, {60, 503, "30"}, {74, 200, "30"}, {90, 503, ""}, {91, 200, "91"}} {
			time.Sleep(time.Until(begin.Add(time.Duration(step.minute) * time.Minute)))
			p.client.Transport = inMemory(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(step.status)
				_, _ = fmt.Fprintf(w, `{"access_token":"%d","expires_in":"3600"}`, step.minute)
			})
			if got, err := p.token(t.Context()); got != step.want || kgo.IsRetryableBrokerErr(err) != (got == "") {
				t.Errorf("minute %d: token %q, %v; want %q, or else an error that is retried", step.minute, got, err, step.want)
			}
		}
	})
}

func TestOnlyAProviderThatIsAwayIsAskedAgain(t *testing.T) {
	ca := securetest.NewCA(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, secret, _ := r.BasicAuth(); {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
		case r.URL.Path == "/cut":
			panic(http.ErrAbortHandler)
		case secret != "s3cret%26%2B" || r.PostFormValue("scope") != "read write":
			http.Error(w, `{"error":"invalid_scope"}`, http.StatusBadRequest)
		default:
			_, _ = fmt.Fprint(w, `{"access_token":"granted"}`)
		}
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "localhost").TLS}}
	server.StartTLS()
	defer server.Close()
	for _, c := range []struct{ path, scope, ca, want string }{
		{"/", "read write", ca.File, "granted"},
		{"/", "read write", "", "unknown authority"},
		{"/", "all", ca.File, "invalid_scope"},
		{"/moved", "read write", ca.File, "status 307"},
		{"/cut", "", ca.File, "get a token"},
	} {
		s, err := Tokens{URL: server.URL + c.path, Scope: c.scope}.Complete(shop, c.ca)
		check(t, err)
		token, err := s.Token(t.Context())
		if again := kgo.IsRetryableBrokerErr(err); !strings.Contains(fmt.Sprint(token, err), c.want) || again != (c.path == "/cut") {
			t.Errorf("%+v: %q, %v, retried: %v", c, token, err, again)
		}
	}
}

func TestARefusedTokenIsAFailedLogin(t *testing.T) {
	m, err := SASL{Mechanism: "OAUTHBEARER", Password: "t"}.Complete().Client()
	check(t, err)
	session, _, err := m.Authenticate(t.Context(), "")
	check(t, err)
	_, _, err = session.Challenge([]byte(`{"status":"invalid_token"}`))
	if !errors.Is(err, kerr.SaslAuthenticationFailed) || !strings.Contains(err.Error(), "invalid_token") {
		t.Errorf("got %v, want SASL_AUTHENTICATION_FAILED with the broker's reason", err)
	}
}
