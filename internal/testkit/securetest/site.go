// SPDX-License-Identifier: Apache-2.0

package securetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Admin is the super user of every Site.
const Admin = "admin"

// Mechanisms returns the SASL mechanisms of a Site.
func Mechanisms() []string {
	return []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"}
}

// Listeners returns the secured listeners of a Site, each named after its protocol. SSL requires a client certificate,
// whose CN is the user. The others accept all [Mechanisms].
func Listeners() []string { return []string{"SSL", "SASL_PLAINTEXT", "SASL_SSL"} }

// A Site is the environment of a secured broker: certificates, an OAuth provider and users. Several brokers can share
// one.
type Site struct {
	CA       *CA
	Server   Cert // of the broker
	Provider *Provider
	Users    []string // each has its Password
}

// NewSite makes a site with the user [Admin] and the given users.
func NewSite(t testing.TB, users ...string) *Site {
	t.Helper()
	ca := NewCA(t)
	return &Site{CA: ca, Server: ca.Issue(t, "localhost"), Provider: NewProvider(t), Users: append([]string{Admin}, users...)}
}

// Props returns the lines of server.properties that secure the [Listeners] and turn on ACLs. They do not include the
// addresses or the SCRAM users. The anonymous user of a plaintext listener is a super user, because Apache Kafka's
// broker connects to its controller as that user.
func (s *Site) Props() []string {
	const security = "org.apache.kafka.common.security."
	props := []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:" + Admin + ";User:ANONYMOUS",
		"ssl.keystore.type=PEM",
		"ssl.keystore.location=" + s.Server.StoreFile,
		"ssl.truststore.type=PEM",
		"ssl.truststore.location=" + s.CA.File,
		"ssl.principal.mapping.rules=RULE:^CN=([^,]*)$/$1/,DEFAULT",
		"listener.name.ssl.ssl.client.auth=required",
		"sasl.enabled.mechanisms=" + strings.Join(Mechanisms(), ","),
		"sasl.oauthbearer.jwks.endpoint.url=" + s.Provider.KeysURL,
		"sasl.oauthbearer.expected.issuer=" + Issuer,
		"sasl.oauthbearer.expected.audience=" + Audience,
	}
	var passwords strings.Builder
	for _, user := range s.Users {
		fmt.Fprintf(&passwords, " user_%s=%q", user, Password(user))
	}
	for _, l := range []string{"listener.name.sasl_plaintext.", "listener.name.sasl_ssl."} {
		props = append(props,
			l+"plain.sasl.jaas.config="+security+"plain.PlainLoginModule required"+passwords.String()+";",
			l+"scram-sha-256.sasl.jaas.config="+security+"scram.ScramLoginModule required;",
			l+"scram-sha-512.sasl.jaas.config="+security+"scram.ScramLoginModule required;",
			l+"oauthbearer.sasl.jaas.config="+security+"oauthbearer.OAuthBearerLoginModule required;",
			l+"oauthbearer.sasl.server.callback.handler.class="+security+"oauthbearer.OAuthBearerValidatorCallbackHandler",
		)
	}
	return props
}

// SASL returns the franz-go mechanism that logs in as user with one of the [Mechanisms].
func (s *Site) SASL(mechanism, user string) sasl.Mechanism {
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: Password(user)}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: Password(user)}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: Password(user)}.AsSha512Mechanism()
	case "OAUTHBEARER":
		return oauth.Auth{Token: s.Provider.Token(user)}.AsMechanism()
	}
	panic("securetest: no mechanism " + mechanism)
}
