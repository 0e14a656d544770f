// SPDX-License-Identifier: Apache-2.0

package mesh

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
)

// MinSecret is the minimum length of a secret. Anyone who can reach the listener can guess secrets offline.
const MinSecret = 16

// ErrSecret says that the other end has not proved that it knows the secret.
var ErrSecret = errors.New("it is not a broker with the secret of this cluster")

// tlsConfig returns the config of both ends. Each presents a certificate for the key derived from the secret, and
// accepts no other key.
func tlsConfig(secret string) (*tls.Config, error) {
	seed, err := pbkdf2.Key(sha256.New, secret, []byte("millrace cluster"), 10_000, ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	public := key.Public().(ed25519.PublicKey)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // VerifyConnection checks the key instead of a CA and a host name
		SessionTicketsDisabled: true, // streams may switch to plain TCP, and a late ticket would corrupt them
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !public.Equal(s.PeerCertificates[0].PublicKey) {
				return ErrSecret
			}
			return nil
		},
	}, nil
}
