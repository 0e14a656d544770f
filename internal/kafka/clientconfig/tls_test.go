// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"crypto/tls"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/testkit/securetest"
)

func TestARenewedCertificateIsShownOnceItsKeyIsThere(t *testing.T) {
	ca := securetest.NewCA(t)
	old, renewed := ca.Issue(t, "old"), ca.Issue(t, "renewed")
	cfg, err := TLS{Cert: old.CertFile, Key: old.KeyFile}.Config()
	check(t, err)
	shows := func(want string) {
		t.Helper()
		got, err := cfg.GetClientCertificate(&tls.CertificateRequestInfo{
			Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
		})
		check(t, err)
		if name := got.Leaf.Subject.CommonName; name != want {
			t.Errorf("the client shows %s, want %s", name, want)
		}
	}
	check(t, os.Rename(renewed.CertFile, old.CertFile))
	shows("old")
	check(t, os.Rename(renewed.KeyFile, old.KeyFile))
	shows("renewed")
	check(t, os.Remove(old.KeyFile))
	shows("renewed")
}
