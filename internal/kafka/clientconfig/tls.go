// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync/atomic"
)

// TLS holds the values of the TLS flags. The zero value means no TLS; setting any field except Of enables it.
type TLS struct {
	On       bool
	Insecure bool   // do not verify the brokers' certificates
	CA       string // PEM file of the CAs that verify the brokers. Default: the system's CAs
	Cert     string // PEM file of the client's certificate
	Key      string // PEM file of its private key
	Of       string // prefix of the flags' names, such as "http-"
}

// Config reads the files and returns the configuration, or nil if TLS is off. Errors name the flag.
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
		cfg.Certificates, cfg.GetClientCertificate = []tls.Certificate{pair}, t.reloading(&pair)
	}
	return cfg, nil
}

// reloading returns a callback that rereads the client's certificate for each handshake, so that a running program
// picks up a renewed one. While the two files do not match, as in the middle of a renewal, it uses the last valid pair.
func (t TLS) reloading(first *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	var last atomic.Pointer[tls.Certificate]
	last.Store(first)
	return func(server *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if pair, err := tls.LoadX509KeyPair(t.Cert, t.Key); err == nil {
			last.Store(&pair)
		}
		if pair := last.Load(); server.SupportsCertificate(pair) == nil {
			return pair, nil
		}
		return new(tls.Certificate), nil // send no certificate; the server may not require one
	}
}

// ServerOf derives a server configuration from a client's. The server presents the client's certificate. If the client
// has RootCAs, the server accepts only clients with a certificate from these authorities.
func ServerOf(client *tls.Config) *tls.Config {
	server := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: client.Certificates}
	if client.RootCAs != nil {
		server.ClientCAs, server.ClientAuth = client.RootCAs, tls.RequireAndVerifyClientCert
	}
	return server
}

// Trusted returns a pool of the system's authorities and the certificates in file.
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
