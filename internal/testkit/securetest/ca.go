// SPDX-License-Identifier: Apache-2.0

// Package securetest provides fixtures for tests of TLS and SASL: a certificate authority, and an OAuth provider on the
// loopback interface.
package securetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// A CA is a certificate authority.
type CA struct {
	File string         // its certificate, PEM
	Pool *x509.CertPool // holds that certificate alone

	root tls.Certificate
}

// A Cert is a certificate with its key. The files are PEM, the key is PKCS #8.
type Cert struct {
	TLS               tls.Certificate
	CertFile, KeyFile string
	StoreFile         string // the key, then the certificate: Kafka's key store of type PEM
}

// NewCA makes an authority whose file lasts until the test ends.
func NewCA(t testing.TB) *CA {
	t.Helper()
	root := certify(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "test authority"},
		IsCA:    true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
	ca := &CA{File: root.CertFile, Pool: x509.NewCertPool(), root: root.TLS}
	ca.Pool.AddCert(root.TLS.Leaf)
	return ca
}

// Issue makes a certificate with the subject CN=name, for a client or a server at localhost.
func (ca *CA) Issue(t testing.TB, name string) Cert {
	t.Helper()
	return ca.Sign(t, &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		DNSNames:    []string{"localhost"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	})
}

// Sign makes a certificate from a template. Without NotAfter it is valid from
// 1999 to 2099, which includes the time of a synctest bubble.
func (ca *CA) Sign(t testing.TB, template *x509.Certificate) Cert {
	t.Helper()
	return certify(t, template, &ca.root)
}

// Client returns the TLS config of a client of localhost that trusts the authority and presents certs.
func (ca *CA) Client(certs ...Cert) *tls.Config {
	cfg := &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"}
	for _, c := range certs {
		cfg.Certificates = append(cfg.Certificates, c.TLS)
	}
	return cfg
}

// certify creates a key and its certificate. Without an issuer the certificate is self-signed.
func certify(t testing.TB, template *x509.Certificate, issuer *tls.Certificate) Cert {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	if template.NotAfter.IsZero() {
		template.NotBefore = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)
		template.NotAfter = template.NotBefore.AddDate(100, 0, 0)
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	check(t, err)

	dir := t.TempDir()
	write := func(name string, text []byte) string {
		file := filepath.Join(dir, name)
		check(t, os.WriteFile(file, text, 0o600))
		return file
	}
	return Cert{
		TLS: pair, CertFile: write("cert.pem", certPEM), KeyFile: write("key.pem", keyPEM),
		StoreFile: write("store.pem", slices.Concat(keyPEM, certPEM)),
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
