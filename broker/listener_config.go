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

// A Listener is a TCP address with its own security protocol. docs/guide/security.md has examples.
//
// If a field of TLS or SASL has the zero value, it takes the value that [Config.Set] was given for this listener. If
// Set was given none, the field takes its default.
type Listener struct {
	// Name identifies the listener. Names must be unique, ignoring case. Default: the listener's protocol, one of
	// PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL.
	Name string
	// Addr is the "host:port" to listen on. Port 0 selects a free port. Required.
	Addr string
	// Advertise is the "host:port" that the broker tells the listener's clients to connect to (advertised.listeners).
	// Default: Addr; an unspecified host becomes 127.0.0.1, or in a cluster the host of Cluster.Addr.
	Advertise string

	// TLS encrypts the listener's connections. Default: no encryption.
	TLS *TLS
	// SASL makes the listener's clients log in. Default: no login; a client is the user of its certificate, or else
	// User:ANONYMOUS.
	SASL *SASL
}

// TLS configures the encryption of a listener. Cert, Key and ClientCA are each either PEM text or the name of a PEM or
// PKCS #12 file. When a file changes, new connections use it within two seconds.
type TLS struct {
	// Cert is the broker's certificate with its chain, as a file name or PEM text (ssl.keystore.location). Required.
	Cert string
	// Key is the certificate's private key, as a file name or PEM text (ssl.keystore.key). Default: the key in Cert.
	Key string
	// Password decrypts an encrypted key or key store (ssl.key.password, ssl.keystore.password). Default: none.
	Password string

	// ClientCA holds certificate authorities, as a file name or PEM text (ssl.truststore.location). If it is set,
	// clients must present a certificate from one of them. Default: clients are not asked for a certificate.
	ClientCA string
	// ClientCAPassword decrypts the store in ClientCA (ssl.truststore.password). Default: none.
	ClientCAPassword string
	// ClientCertOptional also accepts clients that present no certificate (ssl.client.auth=requested). Default: false.
	ClientCertOptional bool
	// PrincipalRules maps the subject of a client's certificate to a user name, for example "RULE:CN=([^,]*).*/$1/"
	// (ssl.principal.mapping.rules). Default: the whole subject is the name.
	PrincipalRules string

	// MinVersion is the oldest accepted TLS version (ssl.enabled.protocols). Default: tls.VersionTLS12.
	MinVersion uint16
	// MaxVersion is the newest accepted TLS version (ssl.enabled.protocols). Default: tls.VersionTLS13.
	MaxVersion uint16
	// CipherSuites are the accepted cipher suites for TLS 1.2 (ssl.cipher.suites). Default: the default suites of
	// crypto/tls.
	CipherSuites []uint16
}

// SASL configures how the clients of a listener log in.
type SASL struct {
	// Mechanisms are any of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER (sasl.enabled.mechanisms).
	// Default: both SCRAM mechanisms, plus PLAIN if Passwords is set, plus OAUTHBEARER if OAuth.KeysURL is set.
	Mechanisms []string
	// Passwords maps the user names for PLAIN to their passwords (sasl.jaas.config). Default: PLAIN checks the users
	// that the broker stores, as SCRAM does.
	Passwords map[string]string
	// OAuth says which tokens OAUTHBEARER accepts. Default: none; it must be set to use that mechanism.
	OAuth OAuth

	// SessionLifetime is the time within which a client must log in again on its connection
	// (connections.max.reauth.ms). An OAUTHBEARER session also ends when its token expires. Default: no limit.
	SessionLifetime time.Duration
	// MaxBytes limits the size of a request before the login (sasl.server.max.receive.size). Default: 64 KiB (Kafka:
	// 512 KiB).
	MaxBytes int
}

// OAuth says which tokens the mechanism OAUTHBEARER accepts.
type OAuth struct {
	// KeysURL is the https:, http: or file: URL of the keys that sign tokens (sasl.oauthbearer.jwks.endpoint.url).
	// Required.
	KeysURL string
	// Issuer is the issuer that a token must name (sasl.oauthbearer.expected.issuer). Required.
	Issuer string
	// Audiences are the accepted audiences; a token must name one of them (sasl.oauthbearer.expected.audience).
	// Required.
	Audiences []string
	// UserClaim is the claim that holds the user name (sasl.oauthbearer.sub.claim.name). Default: "sub".
	UserClaim string
	// ClockSkew is the tolerance for the times in a token (sasl.oauthbearer.clock.skew.seconds). A negative value means
	// no tolerance. Default: 30s.
	ClockSkew time.Duration
	// Refresh is the time between two fetches of the keys (sasl.oauthbearer.jwks.endpoint.refresh.ms). A token with an
	// unknown key also causes a fetch. Default: 1h.
	Refresh time.Duration

	// Transport fetches the keys. Default: http.DefaultTransport.
	Transport http.RoundTripper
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

// authenticates reports whether the listener can identify its clients.
func (l Listener) authenticates() bool { return l.SASL != nil || l.TLS != nil && l.TLS.ClientCA != "" }

// anonymous reports whether the listener accepts clients that it does not identify.
func (l Listener) anonymous() bool {
	return !l.authenticates() || l.SASL == nil && l.TLS.ClientCertOptional
}

// completeListeners replaces c.Listeners with the full list of listeners, and fills in their defaults. The list has the
// listener of [Config.Listen], the listeners given to [Config.Set], and copies of the original elements of c.Listeners.
func (c *Config) completeListeners() error {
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
		return errors.New("an address is advertised for PLAINTEXT, but no listener has that name")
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
