// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"crypto/sha256"
	"crypto/subtle"
)

// SameSecret reports whether two secrets are equal. Its running time does not reveal where they differ.
func SameSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
