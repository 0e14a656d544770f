// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/sasl"
)

// A Listener is a TCP address with its own protocol. docs/guide/security.md has examples.
//
// Fields of TLS and SASL that are left zero take what [Config.Set] has said for the listener.
type Listener struct {
	Name      string // its protocol: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Unique, whatever the case
	Addr      string // required: "host:port" to listen on, port 0 for any
	Advertise string // Addr, with 127.0.0.1 for an unspecified host: what its clients are told to connect to

	TLS  *TLS  // nil: no encryption
	SASL *SASL // nil: a client is the user of its certificate, or else User:ANONYMOUS
}

// TLS is the encryption of a listener. Cert, Key and ClientCA are each the name of a file, PEM or PKCS #12,
// or PEM text. When files change, new connections get them within two seconds.
type TLS struct {
	Cert     string // required: ssl.keystore.location, the certificate and its chain
	Key      string // Cert
	Password string // ssl.key.password, ssl.keystore.password: of an encrypted key or store

	ClientCA           string // none: ssl.truststore.location. If set, clients must show a certificate of one of these authorities
	ClientCAPassword   string // ssl.truststore.password
	ClientCertOptional bool   // ssl.client.auth=requested: clients may show none
	PrincipalRules     string // the whole subject: ssl.principal.mapping.rules, such as "RULE:CN=([^,]*).*/$1/"

	MinVersion, MaxVersion uint16   // tls.VersionTLS12, tls.VersionTLS13: ssl.enabled.protocols
	CipherSuites           []uint16 // those of package tls: ssl.cipher.suites, for TLS 1.2
}

// SASL says how the clients of a listener log in.
type SASL struct {
	// Mechanisms (sasl.enabled.mechanisms) are some of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER.
	// The default is both of SCRAM, PLAIN if there are Passwords, and OAUTHBEARER if there is an OAuth.KeysURL.
	Mechanisms []string
	// Passwords (sasl.jaas.config) are the users of PLAIN, by name. If it is nil, PLAIN takes the users
	// that the broker stores, as SCRAM does.
	Passwords map[string]string
	OAuth     OAuth

	// SessionLifetime (connections.max.reauth.ms) is the time after which a client must have logged in
	// again on its connection: no limit. A session of OAUTHBEARER ends with its token at the latest.
	SessionLifetime time.Duration
	MaxBytes        int // 64 KiB (Kafka: 512 KiB): sasl.server.max.receive.size, of a request before the login
}

// OAuth says which tokens OAUTHBEARER accepts. Kafka's names begin with "sasl.oauthbearer.".
type OAuth struct {
	KeysURL   string        // required: jwks.endpoint.url, with https:, http: or file:
	Issuer    string        // required: expected.issuer
	Audiences []string      // required: expected.audience, of which a token must have one
	UserClaim string        // "sub": sub.claim.name
	ClockSkew time.Duration // 30s: clock.skew.seconds; below 0: none
	Refresh   time.Duration // 1h: jwks.endpoint.refresh.ms. A token with an unknown key causes a fetch too

	Transport http.RoundTripper // http.DefaultTransport: fetches the keys
}

// plaintext is a protocol, and the name of the listener of [Config.Listen].
const plaintext = "PLAINTEXT"

func (l Listener) protocol() string {
	name := plaintext
	if l.TLS != nil {
		name = "SSL"
	}
	if l.SASL != nil {
		name = "SASL_" + name
	}
	return name
}

// authenticates reports whether a client can have a name.
func (l Listener) authenticates() bool { return l.SASL != nil || l.TLS != nil && l.TLS.ClientCA != "" }

// anonymous reports whether a client can do without a name.
func (l Listener) anonymous() bool {
	return !l.authenticates() || l.SASL == nil && l.TLS.ClientCertOptional
}

// settleListeners replaces Listeners by a complete list of all listeners: that of Listen, those of Set and
// copies of those that were there.
func (c *Config) settleListeners() error {
	all, err := c.security.listeners(c.Listen, c.Advertise)
	if err != nil {
		return err
	}
	all = append(all, c.Listeners...)
	for i := range all {
		l := &all[i]
		l.Name = strings.ToUpper(cmp.Or(l.Name, l.protocol()))
		if hasListener(all[:i], l.Name) {
			return fmt.Errorf("two listeners have the name %s", l.Name)
		}
		if err := errors.Join(c.security.complete(l), l.check()); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	if c.Listen == "" && c.Advertise != "" && len(all) > 0 {
		return errors.New("an address is advertised for PLAINTEXT, which is none of the listeners")
	}
	c.Listeners = all
	c.ACLs = c.ACLs || slices.ContainsFunc(all, Listener.authenticates)
	return c.security.checkUsed(all)
}

func hasListener(all []Listener, name string) bool {
	return slices.ContainsFunc(all, func(l Listener) bool { return l.Name == name })
}

func (l Listener) check() error {
	if l.Addr == "" {
		return errors.New("the address to listen on is missing")
	}
	if _, _, err := splitAddr(l.Advertise); err != nil && l.Advertise != "" {
		return fmt.Errorf("advertised address: %w", err)
	}
	if l.SASL == nil {
		return nil
	}
	if l.SASL.SessionLifetime < 0 || l.SASL.MaxBytes < 0 || l.SASL.OAuth.Refresh < 0 {
		return errors.New("SessionLifetime, MaxBytes and OAuth.Refresh must not be negative")
	}
	return sasl.CheckMechanisms(l.SASL.Mechanisms)
}

func (s *SASL) defaultMechanisms() []string {
	all := []string{sasl.Scram256, sasl.Scram512}
	if s.Passwords != nil {
		all = append(all, sasl.Plain)
	}
	if s.OAuth.KeysURL != "" {
		all = append(all, sasl.OAuthBearer)
	}
	return all
}
