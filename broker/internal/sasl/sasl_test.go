// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/users"
)

type nobody struct{}

func (nobody) Authenticated(string)          {}
func (nobody) Failed(context.Context, error) {}

func serverOfShop(t testing.TB) *Server {
	records, prepared := users.Prepare(new(meta.Image), map[string]string{"shop": "hush"})
	image, err := new(meta.Image).Apply(records...)
	if err = errors.Join(prepared, err); err != nil {
		t.Fatal(err)
	}
	return NewServer(Config{
		Mechanisms: []string{Plain, Scram256, Scram512, OAuthBearer}, Passwords: map[string]string{}, Image: func() *meta.Image { return image },
		VerifyToken: func(context.Context, time.Time, string) (string, time.Time, error) {
			return "", time.Time{}, errMalformed
		},
	})
}

func TestSCRAMTakesOnlyTheNonceOfItsExchange(t *testing.T) {
	server := serverOfShop(t)
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	stored, _ := users.SHA256.Lookup(server.cfg.Image(), "shop")
	salted, _ := pbkdf2.Key(sha256.New, "hush", stored.Salt, int(stored.Iterations), sha256.Size)
	for final, want := range map[string]string{
		"c=biws,r=NONCE": "shop", "c=biws,r=abcNONCE": "shop", "c=biws,r=abc": "", "c=biws,r=xNONCE": "", "c=eSws,r=NONCE": "",
	} {
		next := server.exchange(Scram256)
		first, _ := next(t.Context(), time.Time{}, "n,,n=shop,r=abc")
		nonce, _ := cutAttribute(first.reply, "r=")
		final = strings.Replace(final, "NONCE", nonce, 1)
		proof := mac(stored.StoredKey, "n=shop,r=abc,"+first.reply+","+final)
		subtle.XORBytes(proof, proof, mac(salted, "Client Key"))
		if got, err := next(t.Context(), time.Time{}, final+",p="+base64.StdEncoding.EncodeToString(proof)); got.user != want {
			t.Errorf("%s: user %q, %v; want %q", final, got.user, err, want)
		}
	}
}

func TestJAASIsReadWithItsQuotes(t *testing.T) {
	got, err := ParseJAAS("a.PlainLoginModule REQUIRED\n username=\"x\" " + `user_shop = "a;b \"c\\" user_a-b=bare "user_c@d"='e' ;`)
	if want := map[string]string{"shop": `a;b "c\`, "a-b": "bare", "c@d": "e"}; !maps.Equal(got, want) {
		t.Errorf("ParseJAAS = %q, %v; want %q", got, err, want)
	}
}

func FuzzMessages(f *testing.F) {
	f.Add("n,,n=shop,r=abc", "c=biws,r=abc,p=")
	f.Add("n,,\x01auth=Bearer a.b.c\x01\x01", "\x01")
	f.Add("\x00shop\x00x", `a.PlainLoginModule required user_a="\"";`)
	server := serverOfShop(f)
	f.Fuzz(func(t *testing.T, first, second string) {
		_, _ = ParseJAAS(second)
		for _, m := range server.cfg.Mechanisms {
			s := server.NewSession(nobody{})
			s.Handshake(t.Context(), &kmsg.SASLHandshakeRequest{Mechanism: m})
			if s.Next(t.Context(), time.Time{}, []byte(first)); !s.Over() {
				s.Next(t.Context(), time.Time{}, []byte(second))
			}
			if !s.Over() || s.Allows(kmsg.Metadata, time.Time{}) {
				t.Errorf("%s goes on without a password", m)
			}
		}
	})
}
