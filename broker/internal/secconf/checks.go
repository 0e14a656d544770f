// SPDX-License-Identifier: Apache-2.0

package secconf

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/broker/internal/certs"
	"github.com/millrace/millrace/broker/internal/sasl"
)

// A check returns an error if the value of a config is invalid. The value is not empty, except for "listeners".
type check func(value string) error

var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// ignored lists the prefixes of names that have no effect here. Most configure a broker as a client of other brokers.
var ignored = []string{
	"sasl.client.", "sasl.kerberos.", "sasl.login.", "sasl.mechanism", "sasl.oauthbearer.assertion.", "sasl.oauthbearer.client.",
	"sasl.oauthbearer.jwks.endpoint.retry.", "sasl.oauthbearer.scope", "sasl.oauthbearer.token.", "security.inter.broker.protocol",
	"ssl.allow.", "ssl.endpoint.identification.", "ssl.keymanager.", "ssl.protocol", "ssl.secure.random.", "ssl.trustmanager.",
}

// checkOf returns the check for k, or nil if this package does not handle the name.
func checkOf(k key) check {
	switch k {
	case key{name: "listeners"}, key{name: "advertised.listeners"}:
		return parses(parseAddresses)
	case key{name: "listener.security.protocol.map"}:
		return parses(parseProtocols)
	case key{name: "controller.listener.names"}:
		return gives(nil)
	}
	if slices.ContainsFunc(ignored, func(start string) bool { return strings.HasPrefix(k.name, start) }) {
		return gives(ErrIgnored)
	}
	if c := saslCheck(k.name); c != nil || k.mechanism != "" {
		return c
	}
	return tlsCheck(k.name)
}

func tlsCheck(name string) check {
	switch name {
	case "ssl.keystore.location", "ssl.keystore.password", "ssl.key.password", "ssl.truststore.location", "ssl.truststore.password":
		return gives(nil)
	case "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.truststore.certificates":
		return checkPEM
	// The type is not used, because the file's content decides: keytool writes PKCS12 even if the type is JKS.
	case "ssl.keystore.type", "ssl.truststore.type":
		return oneOf("PEM", "PKCS12", "JKS")
	case "ssl.client.auth":
		return oneOf("required", "requested", "none")
	case "ssl.principal.mapping.rules":
		return parses(certs.ParseRules)
	case "ssl.enabled.protocols":
		return parses(ParseVersions)
	case "ssl.cipher.suites":
		return parses(ParseCipherSuites)
	case "principal.builder.class":
		return class("DefaultKafkaPrincipalBuilder")
	case "ssl.engine.factory.class":
		return class("DefaultSslEngineFactory")
	case "ssl.provider", "security.providers":
		return class()
	}
	return nil
}

func saslCheck(name string) check {
	switch name {
	case "sasl.enabled.mechanisms":
		return func(v string) error { return sasl.CheckMechanisms(list(strings.ToUpper(v))) }
	case "sasl.jaas.config":
		return parses(sasl.ParseJAAS)
	case "sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.sub.claim.name":
		return gives(nil)
	case "connections.max.reauth.ms", "sasl.server.max.receive.size", "sasl.oauthbearer.clock.skew.seconds", "sasl.oauthbearer.jwks.endpoint.refresh.ms":
		return checkNumber
	case "sasl.server.callback.handler.class":
		return class("OAuthBearerValidatorCallbackHandler", "PlainServerCallbackHandler", "ScramServerCallbackHandler")
	case "sasl.oauthbearer.jwt.validator.class":
		return class("DefaultJwtValidator", "BrokerJwtValidator")
	}
	return nil
}

func gives(err error) check { return func(string) error { return err } }

func parses[T any](parse func(string) (T, error)) check {
	return func(v string) error {
		_, err := parse(v)
		return err
	}
}

func oneOf(values ...string) check {
	return func(v string) error {
		if !slices.ContainsFunc(values, func(w string) bool { return strings.EqualFold(v, w) }) {
			return fmt.Errorf("%.40q is not one of %s", v, strings.Join(values, ", "))
		}
		return nil
	}
}

// class returns a check that accepts the given Java class names, whose behaviour this broker implements.
func class(names ...string) check {
	return func(v string) error {
		if !strings.HasPrefix(v, "org.apache.kafka.") || !slices.Contains(names, v[strings.LastIndex(v, ".")+1:]) {
			return fmt.Errorf("%.200q is not supported: the broker runs no Java", v)
		}
		return nil
	}
}

func checkPEM(v string) error {
	if !certs.IsPEM(v) {
		return errors.New("want PEM text")
	}
	return nil
}

func checkNumber(v string) error {
	if _, err := strconv.ParseUint(v, 10, 63); err != nil {
		return fmt.Errorf("%.40q is not a number of at least 0", v)
	}
	return nil
}

// An Address is one LISTENER://host:port.
type Address struct{ Listener, Addr string }

func parseAddresses(value string) (all []Address, _ error) {
	for _, e := range list(value) {
		name, addr, _ := strings.Cut(e, "://")
		name = strings.ToUpper(name)
		if _, _, err := net.SplitHostPort(addr); err != nil || name == "" {
			return nil, fmt.Errorf("%.100q is not NAME://host:port", e)
		}
		if slices.ContainsFunc(all, func(a Address) bool { return a.Listener == name }) {
			return nil, fmt.Errorf("two listeners have the name %.100q", name)
		}
		all = append(all, Address{name, addr})
	}
	if !slices.ContainsFunc(all, func(a Address) bool { return a.Listener != "CONTROLLER" }) {
		return nil, errors.New("want a listener for clients, NAME://host:port")
	}
	return all, nil
}

func parseProtocols(value string) (map[string]string, error) {
	all := make(map[string]string)
	for _, e := range list(strings.ToUpper(value)) {
		name, protocol, _ := strings.Cut(e, ":")
		protocol = strings.TrimSpace(protocol)
		if err := oneOf(protocols...)(protocol); err != nil {
			return nil, fmt.Errorf("want NAME:PROTOCOL: %w", err)
		}
		all[strings.TrimSpace(name)] = protocol
	}
	return all, nil
}

// ParseVersions parses ssl.enabled.protocols. Versions before TLS 1.2 are left out, as Java leaves them out.
func ParseVersions(value string) (versions []uint16, _ error) {
	for _, name := range list(value) {
		switch name {
		case "TLSv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "TLSv1.3":
			versions = append(versions, tls.VersionTLS13)
		}
	}
	if versions == nil {
		return nil, errors.New("want TLSv1.2, TLSv1.3 or both")
	}
	return versions, nil
}

// ParseCipherSuites parses ssl.cipher.suites. Suites that package tls lacks or calls insecure are left out.
func ParseCipherSuites(value string) (ids []uint16, _ error) {
	for _, suite := range tls.CipherSuites() {
		if slices.Contains(list(value), suite.Name) {
			ids = append(ids, suite.ID)
		}
	}
	if ids == nil {
		return nil, errors.New("none of these suites is supported: want a suite such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384")
	}
	return ids, nil
}
