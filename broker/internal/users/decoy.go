// SPDX-License-Identifier: Apache-2.0

package users

import (
	"bytes"
	"math/rand/v2"

	"github.com/millrace/millrace/broker/internal/meta"
)

// maxModels limits how many stored users are examined to find a credential that a decoy can imitate.
const maxModels = 64

// javaSalt is the alphabet of the salts that Java clients generate.
const javaSalt = "0123456789abcdefghijklmnopqrstuvwxyz"

// Lookup returns a user's credential. If there is none, it returns a decoy that no password matches.
func (m Mechanism) Lookup(image *meta.Image, name string) (c meta.Credential, found bool) {
	decoy := m.decoy(image, name) // also for an existing user, so that both cases take the same time
	u, _ := image.Users.Get(name)
	if c, ok := m.of(u); ok {
		return c, true
	}
	return decoy, false
}

// decoy fabricates a credential for a user that does not exist. SCRAM reveals the salt and the iteration count before
// the client has proved anything, so both must look real. They are the same on each attempt, and resemble those of an
// existing user.
func (m Mechanism) decoy(image *meta.Image, name string) meta.Credential {
	random := rand.NewChaCha8([32]byte(m.mac(image.DecoyKey, name)))
	model := m.model(image, random.Uint64())
	salt := make([]byte, len(model.Salt))
	_, _ = random.Read(salt)
	if len(bytes.Trim(model.Salt, javaSalt)) == 0 {
		for i, b := range salt {
			salt[i] = javaSalt[int(b)%len(javaSalt)]
		}
	}
	return meta.Credential{Salt: salt, Iterations: model.Iterations}
}

// model picks the stored credential that a decoy imitates. The argument lot is a random number that decides the pick.
func (m Mechanism) model(image *meta.Image, lot uint64) meta.Credential {
	var models []meta.Credential
	seen := 0
	for u := range image.Users.All() {
		if c, ok := m.of(u); ok {
			models = append(models, c)
		}
		if seen++; seen == maxModels {
			break
		}
	}
	if len(models) == 0 {
		return meta.Credential{Salt: make([]byte, saltBytes), Iterations: minIterations}
	}
	return models[lot%uint64(len(models))]
}
