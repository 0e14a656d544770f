// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/mirror"
)

// cluster reads the Kafka client properties for a cluster's address, TLS and login.
func (s scope) cluster(dial dialer) mirror.Cluster {
	c := mirror.Cluster{Alias: s.owner, Brokers: s.text("bootstrap.servers")}
	if len(clientconfig.Addresses(c.Brokers)) == 0 {
		s.fail("bootstrap.servers", "it is missing")
	}
	protocol := s.oneOf("security.protocol", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
	switch {
	case dial != nil:
		c.ClientOptions = append(c.ClientOptions, kgo.Dialer(dial))
	case strings.HasSuffix(protocol, "SSL"):
		c.ClientOptions = append(c.ClientOptions, kgo.DialTLSConfig(s.tls()))
	}
	if strings.HasPrefix(protocol, "SASL") {
		c.ClientOptions = append(c.ClientOptions, s.sasl()...)
	}
	return c
}

func (s scope) tls() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	s.text("ssl.truststore.type", "ssl.keystore.type") // only marked as used: the type is detected from the contents
	var err error
	if store, password := s.store("ssl.truststore.location", "ssl.truststore.certificates"), s.text("ssl.truststore.password"); store != nil {
		if cfg.RootCAs, err = authorities(store, password); err != nil {
			s.fail("the trust store", "%v", err)
		}
	}
	if store, password := s.store("ssl.keystore.location", "ssl.keystore.certificate.chain", "ssl.keystore.key"), s.text("ssl.keystore.password", "ssl.key.password"); store != nil {
		pair, err := keyPair(store, password)
		if err != nil {
			s.fail("the key store", "%v", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	if algorithm, ok := s.lookup("ssl.endpoint.identification.algorithm"); ok && algorithm == "" {
		// In Kafka, an empty algorithm turns off host name verification. The chain is still verified.
		cfg.InsecureSkipVerify = true
		cfg.VerifyConnection = func(state tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: x509.NewCertPool()}
			for _, c := range state.PeerCertificates {
				options.Intermediates.AddCert(c)
			}
			_, err := state.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return cfg
}

// pemLine matches the first or last line of a PEM block. It is used to restore the line breaks that a property value
// has lost.
var pemLine = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// store returns the contents of a trust store or key store, or nil. location is the name of the property with its file
// path. If that property is not set, the properties named in texts supply the store as PEM text.
func (s scope) store(location string, texts ...string) (data []byte) {
	if file := s.text(location); file != "" {
		data, err := os.ReadFile(file)
		if err != nil {
			s.fail(location, "%v", err)
		}
		return data
	}
	for _, name := range texts {
		data = append(data, pemLine.ReplaceAllString(s.text(name), "\n$1\n")...)
	}
	return data
}

func isPEM(data []byte) bool { return bytes.Contains(data, []byte("-----BEGIN ")) }

func storeError(data []byte, err error) error {
	if bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")) {
		return errors.New("JKS is not supported: convert it with keytool -importkeystore -srckeystore FILE -destkeystore FILE.p12 -deststoretype PKCS12")
	}
	return err
}

func authorities(data []byte, password string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if isPEM(data) {
		if !pool.AppendCertsFromPEM(data) {
			return nil, errors.New("it has no certificate")
		}
		return pool, nil
	}
	all, err := pkcs12.DecodeTrustStore(data, password)
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, storeError(data, err)
}

func keyPair(data []byte, password string) (tls.Certificate, error) {
	if bytes.Contains(data, []byte("ENCRYPTED")) && isPEM(data) {
		return tls.Certificate{}, errors.New("an encrypted PEM key is not supported: use PKCS #12")
	}
	if isPEM(data) {
		return tls.X509KeyPair(data, data)
	}
	key, leaf, chain, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return tls.Certificate{}, storeError(data, err)
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: leaf, Certificate: [][]byte{leaf.Raw}}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

func (s scope) sasl() []kgo.Opt {
	jaas := jaasOptions(s.text("sasl.jaas.config"))
	login := clientconfig.SASL{
		Mechanism:  s.oneOf("sasl.mechanism", strings.Split(clientconfig.Mechanisms, ", ")...),
		User:       cmp.Or(s.text("sasl.oauthbearer.client.credentials.client.id"), jaas["username"], jaas["clientId"]),
		Password:   cmp.Or(s.text("sasl.oauthbearer.client.credentials.client.secret"), jaas["password"], jaas["clientSecret"]),
		Extensions: map[string]string{},
	}
	for option, value := range jaas {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			login.Extensions[name] = value
		}
	}
	tokens := clientconfig.Tokens{URL: s.text("sasl.oauthbearer.token.endpoint.url"), Scope: cmp.Or(s.text("sasl.oauthbearer.scope"), jaas["scope"])}
	if file, ok := strings.CutPrefix(tokens.URL, "file:"); ok {
		tokens = clientconfig.Tokens{File: strings.TrimPrefix(file, "//")}
	}
	switch {
	case login.Mechanism == "OAUTHBEARER" && tokens.URL == "" && tokens.File == "":
		s.fail("sasl.oauthbearer.token.endpoint.url", "it is missing")
		return nil
	case tokens.File == "" && (login.User == "" || login.Password == ""):
		s.fail("sasl.jaas.config", `want username="..." password="...", or clientId and clientSecret for OAUTHBEARER`)
		return nil
	}
	login, err := tokens.Complete(login, "")
	if err != nil {
		s.fail("sasl.oauthbearer.token.endpoint.url", "%v", err)
		return nil
	}
	mechanism, err := login.Client()
	if err != nil {
		s.fail("sasl.jaas.config", "%v", err)
		return nil
	}
	return []kgo.Opt{kgo.SASL(mechanism)}
}

var (
	jaasOption = regexp.MustCompile(`(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"';]+))`)
	jaasEscape = regexp.MustCompile(`\\(.)`)
)

// jaasOptions returns the options of the login module in a value of sasl.jaas.config.
func jaasOptions(config string) map[string]string {
	options := map[string]string{}
	for _, m := range jaasOption.FindAllStringSubmatch(config, -1) {
		options[m[1]] = jaasEscape.ReplaceAllString(m[2]+m[3], "$1") + m[4]
	}
	return options
}
