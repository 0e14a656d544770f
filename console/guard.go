// SPDX-License-Identifier: Apache-2.0

package console

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"

	"github.com/millrace/millrace/console/internal/pages"
	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// guard wraps next so that it rejects requests without the token. An API client sends the token as a bearer token, and
// a browser sends the cookie that the login page sets. If no token is configured, guard instead checks the Host header
// of requests to a loopback address. This stops another web site from reaching the console by making its own name
// resolve to this machine (DNS rebinding).
func guard(token string, next http.Handler) http.Handler {
	if token == "" {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := clientconfig.CheckHost(r); err != nil {
				reply.Fail(w, reply.NewProblem(http.StatusForbidden, "foreign-host", err))
				return
			}
			next.ServeHTTP(w, r)
		})
	}
	g := &gate{token: "Bearer " + token, next: next}
	sum := sha256.Sum256([]byte("millrace console " + token))
	g.value = hex.EncodeToString(sum[:])
	g.cookie = "millrace-" + g.value[:8] // cookies ignore ports, so consoles on one host need different names
	return http.NewCrossOriginProtection().Handler(g)
}

type gate struct {
	token, cookie, value string
	next                 http.Handler
}

const (
	loginPath  = "/login"
	logoutPath = "/logout"
	// loginHeader tells the pages that the browser has logged in, so that they offer to log out. They cannot see the
	// cookie.
	loginHeader = "Millrace-Login"
)

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, err := r.Cookie(g.cookie)
	switch {
	case r.URL.Path == logoutPath && r.Method == http.MethodPost:
		g.setCookie(w, r, "", -1)
		w.WriteHeader(http.StatusNoContent)
	case clientconfig.SameSecret(r.Header.Get("Authorization"), g.token):
		g.next.ServeHTTP(w, r)
	case err == nil && clientconfig.SameSecret(c.Value, g.value):
		w.Header().Set(loginHeader, "cookie")
		g.next.ServeHTTP(w, r)
	case r.URL.Path == loginPath && r.Method == http.MethodPost:
		r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
		if !clientconfig.SameSecret("Bearer "+r.PostFormValue("token"), g.token) {
			pages.Login(w, r, http.StatusForbidden)
			return
		}
		g.setCookie(w, r, g.value, 0)
		redirect(w, "./") // the browser keeps the fragment of the form's address, which names the page
	case r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html"):
		pages.Login(w, r, http.StatusUnauthorized)
	case strings.HasPrefix(r.URL.Path, pages.Style): // the login page's styles
		g.next.ServeHTTP(w, r)
	default:
		w.Header().Set("WWW-Authenticate", "Bearer")
		reply.Fail(w, reply.NewProblem(http.StatusUnauthorized, "token", errors.New("the token is missing or wrong")))
	}
}

// setCookie sets the cookie, or deletes it if maxAge is negative. It has no path, so it applies to the directory of the
// request, which is the console's root.
func (g *gate) setCookie(w http.ResponseWriter, r *http.Request, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{Name: g.cookie, Value: value, MaxAge: maxAge, HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteStrictMode})
}

// redirect sends a relative URL unchanged. [http.Redirect] would resolve it without the console's mount prefix.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}
