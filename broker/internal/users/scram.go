// SPDX-License-Identifier: Apache-2.0

// Package users manages the users that the broker stores: their SCRAM credentials (RFC 5802), and the requests that
// describe and change them (KIP-554). No password is stored.
package users

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"

	"github.com/millrace/millrace/broker/internal/meta"
)

// A Mechanism is a variant of SCRAM, by its number in the protocol.
type Mechanism int8

// The mechanisms.
const (
	SHA256 Mechanism = 1
	SHA512 Mechanism = 2
)

var mechanisms = [...]Mechanism{SHA256, SHA512}

// Kafka's bounds of the iterations of a credential.
const minIterations, maxIterations = 4096, 16384

// saltBytes is the length of the salts made here, and by "millrace users".
const saltBytes = 24

// String returns the name in SASL.
func (m Mechanism) String() string {
	if m == SHA256 {
		return "SCRAM-SHA-256"
	}
	return "SCRAM-SHA-512"
}

func (m Mechanism) hash() hash.Hash {
	if m == SHA256 {
		return sha256.New()
	}
	return sha512.New()
}

func (m Mechanism) sum(data []byte) []byte {
	h := m.hash()
	h.Write(data)
	return h.Sum(nil)
}

func (m Mechanism) mac(key []byte, text string) []byte {
	h := hmac.New(m.hash, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// of returns a user's credential for m.
func (m Mechanism) of(u meta.User) (meta.Credential, bool) {
	for _, c := range u.Credentials {
		if c.Mechanism == m.String() {
			return c, true
		}
	}
	return meta.Credential{}, false
}

func (m Mechanism) credential(saltedPassword, salt []byte, iterations int32) meta.Credential {
	return meta.Credential{
		Mechanism: m.String(), Iterations: iterations, Salt: salt,
		StoredKey: m.sum(m.mac(saltedPassword, "Client Key")), ServerKey: m.mac(saltedPassword, "Server Key"),
	}
}

// derive computes a credential from a password. Like Kafka, it uses the password's bytes as they are, without SASLprep.
func (m Mechanism) derive(password string, salt []byte, iterations int32) (meta.Credential, error) {
	salted, err := pbkdf2.Key(m.hash, password, salt, int(iterations), m.hash().Size())
	return m.credential(salted, salt, iterations), err
}

// Verify checks a client's proof over the messages of an exchange, and returns the server's signature.
func (m Mechanism) Verify(c meta.Credential, messages string, proof []byte) (signature []byte, ok bool) {
	clientKey := m.mac(c.StoredKey, messages)
	subtle.XORBytes(clientKey, clientKey, proof)
	if len(proof) != len(clientKey) || !hmac.Equal(m.sum(clientKey), c.StoredKey) {
		return nil, false
	}
	return m.mac(c.ServerKey, messages), true
}

// Prepare returns the metadata records that must be applied before the first login. They set the [meta.DecoyKey] and,
// if there are no users yet, create users with the given passwords.
func Prepare(image *meta.Image, passwords map[string]string) (records []meta.Record, err error) {
	if image.DecoyKey == nil {
		records = append(records, meta.DecoyKey{Key: []byte(rand.Text())})
	}
	if image.Users.Len() > 0 {
		return records, nil
	}
	for _, name := range slices.Sorted(maps.Keys(passwords)) {
		u, err := newUser(name, passwords[name])
		if err != nil {
			return nil, fmt.Errorf("first user %.100q: %w", name, err)
		}
		records = append(records, u)
	}
	return records, nil
}

// newUser returns a user with a credential for each mechanism.
func newUser(name, password string) (meta.User, error) {
	u := meta.User{Name: name}
	if err := checkName(name); err != nil {
		return u, err
	}
	if password == "" {
		return u, errors.New("the password is empty")
	}
	for _, m := range mechanisms {
		salt := make([]byte, saltBytes)
		rand.Read(salt)
		c, err := m.derive(password, salt, minIterations)
		if err != nil {
			return u, err
		}
		u.Credentials = append(u.Credentials, c)
	}
	return u, nil
}

// HasPassword reports whether password is the user's password under any mechanism. It does the same work for an unknown
// user, so its timing does not reveal which users exist.
func HasPassword(image *meta.Image, name, password string) bool {
	for _, m := range mechanisms {
		stored, _ := m.Lookup(image, name)
		if c, err := m.derive(password, stored.Salt, stored.Iterations); err == nil && hmac.Equal(c.StoredKey, stored.StoredKey) {
			return true
		}
	}
	return false
}
