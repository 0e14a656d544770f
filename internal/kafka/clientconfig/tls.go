// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync/atomic"
)

// TLS is how connections are encrypted, as flags say it. The zero value is not at all;
// any field switches it on.
type TLS struct {
	On       bool
	Insecure bool   // the brokers' certificates are not checked
	CA       string // file of certificates, PEM, that the brokers' are checked by; "": the system's
	Cert     string // file of the client's certificate, PEM
	Key      string // and of its private key
	Of       string // what the flags' names begin with, such as "http-"
}

// Config reads the files. It is nil for the zero TLS. Errors name the flag.
func (t TLS) Config() (*tls.Config, error) {
	if t == (TLS{Of: t.Of}) {
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: t.Insecure}
	if t.CA != "" {
		pem, err := os.ReadFile(t.CA)
		if err != nil {
			return nil, fmt.Errorf("--%sca: %w", t.Of, err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--%sca %s: no certificate in it", t.Of, t.CA)
		}
	}
	if (t.Cert == "") != (t.Key == "") {
		return nil, fmt.Errorf("--%[1]scert and --%[1]skey go together", t.Of)
	}
	if t.Cert != "" {
		pair, err := tls.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, fmt.Errorf("--%[1]scert %[2]s --%[1]skey %[3]s: %[4]w", t.Of, t.Cert, t.Key, err)
		}
		cfg.Certificates, cfg.GetClientCertificate = []tls.Certificate{pair}, t.renewing(&pair)
	}
	return cfg, nil
}

// renewing reads the client's certificate for each handshake, so that a program outlives it.
// While the files are no pair, as in the middle of a renewal, the last pair serves.
func (t TLS) renewing(first *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	var last atomic.Pointer[tls.Certificate]
	last.Store(first)
	return func(server *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if pair, err := tls.LoadX509KeyPair(t.Cert, t.Key); err == nil {
			last.Store(&pair)
		}
		if pair := last.Load(); server.SupportsCertificate(pair) == nil {
			return pair, nil
		}
		return new(tls.Certificate), nil // none: the server may do without
	}
}

// ServerOf is the configuration of a server that has the certificate of a client's, and answers only clients with a
// certificate of its authorities, if it names some.
func ServerOf(client *tls.Config) *tls.Config {
	server := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: client.Certificates}
	if client.RootCAs != nil {
		server.ClientCAs, server.ClientAuth = client.RootCAs, tls.RequireAndVerifyClientCert
	}
	return server
}

// Trusted are the system's authorities, and the certificates in a file.
func Trusted(file string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read certificates: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil { // there is none on this system
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(pem)
	return pool, nil
}
