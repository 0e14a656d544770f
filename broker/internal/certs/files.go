// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// maxFileBytes limits the size of a certificate or key file. It is many times the size of a bundle of all public CAs.
const maxFileBytes = 8 << 20

const pemBegin = "-----BEGIN "

// IsPEM reports whether text has the start of a PEM block.
func IsPEM(text string) bool { return strings.Contains(charset.Decode(text), pemBegin) }

// read returns the contents of a source, which is a file's name or PEM text.
func read(source string) (string, error) {
	if source == "" || IsPEM(source) {
		return source, nil
	}
	f, err := os.Open(source)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return "", fmt.Errorf("%s is longer than %d MiB", source, maxFileBytes>>20)
	}
	return string(data), err
}

// nameOf returns a description of a source that is safe to put in a message.
func nameOf(source string) string {
	if IsPEM(source) {
		return "the PEM text"
	}
	return source
}

type block struct {
	kind string
	der  []byte
}

// parsePEM returns the blocks whose kind ends in suffix. Unlike package pem it rejects a truncated block, and accepts
// text without line breaks, because a value in server.properties has none.
func parsePEM(text, suffix string) ([]block, error) {
	var blocks []block
	for _, part := range strings.Split(charset.Decode(text), pemBegin)[1:] {
		kind, rest, _ := strings.Cut(part, "-----")
		body, _, whole := strings.Cut(rest, "-----END "+kind+"-----")
		if strings.Contains(body, "Proc-Type:") {
			return nil, errors.New("the key has OpenSSL's old encryption: convert it with openssl pkcs8 -topk8")
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if !whole || err != nil {
			return nil, errors.New("a PEM block is damaged or truncated")
		}
		if strings.HasSuffix(kind, suffix) {
			blocks = append(blocks, block{kind, der})
		}
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("there is no PEM block %s", suffix)
	}
	return blocks, nil
}

// storeError explains why data, which is not PEM, could not be read as PKCS #12.
func storeError(data string, err error) error {
	switch {
	case err == nil:
		return nil
	case data == "":
		return errors.New("the file is empty")
	case strings.HasPrefix(data, "\xfe\xed\xfe\xed"), strings.HasPrefix(data, "\xce\xce\xce\xce"):
		return errors.New("JKS is not supported: convert it with keytool -importkeystore -srckeystore FILE -destkeystore FILE.p12 -deststoretype PKCS12")
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return errors.New("the password of the PKCS #12 store is wrong or missing")
	default:
		return fmt.Errorf("it is neither PEM nor a usable PKCS #12 store: %.100s", err.Error())
	}
}

func parseChain(data, password string) ([]*x509.Certificate, error) {
	if !IsPEM(data) {
		_, first, rest, err := pkcs12.DecodeChain([]byte(data), password)
		return slices.Insert(rest, 0, first), storeError(data, err)
	}
	blocks, err := parsePEM(data, "CERTIFICATE")
	chain := make([]*x509.Certificate, len(blocks))
	for i := 0; i < len(blocks) && err == nil; i++ {
		chain[i], err = x509.ParseCertificate(blocks[i].der)
	}
	return chain, err
}

func parseAuthorities(data, password string) (*x509.CertPool, error) {
	all, err := pkcs12.DecodeTrustStore([]byte(data), password)
	if err != nil { // the data is PEM, or a key store that is also used as the trust store
		if all, err = parseChain(data, password); err != nil {
			return nil, err
		}
	}
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, nil
}

func parseKey(data, password string) (crypto.PrivateKey, error) {
	if !IsPEM(data) {
		key, _, _, err := pkcs12.DecodeChain([]byte(data), password)
		return key, storeError(data, err)
	}
	blocks, err := parsePEM(data, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	switch b := blocks[0]; b.kind {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(b.der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(b.der)
	case "ENCRYPTED PRIVATE KEY":
		return decryptKey(b.der, password)
	default:
		return x509.ParsePKCS8PrivateKey(b.der)
	}
}

func decryptKey(der []byte, password string) (key crypto.PrivateKey, err error) {
	if password == "" {
		return nil, errors.New("it is encrypted, and no password is given (ssl.key.password)")
	}
	defer func() {
		if recover() != nil { // package pkcs8 passes unchecked lengths to the cipher, which may panic
			err = errors.New("the encrypted key is damaged")
		}
	}()
	return pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
}

// pairOf combines a chain and a private key into a tls.Certificate, in which the certificate that matches the key comes
// first. ok is false if no certificate matches.
func pairOf(chain []*x509.Certificate, key crypto.PrivateKey) (pair tls.Certificate, ok bool) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return pair, false
	}
	at := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(signer.Public())
	})
	if at < 0 {
		return pair, false
	}
	pair = tls.Certificate{PrivateKey: key, Leaf: chain[at], Certificate: [][]byte{chain[at].Raw}}
	for _, c := range chain {
		if !slices.ContainsFunc(pair.Certificate, func(der []byte) bool { return slices.Equal(der, c.Raw) }) {
			pair.Certificate = append(pair.Certificate, c.Raw) // skips duplicates: keytool stores a CA twice
		}
	}
	return pair, true
}
