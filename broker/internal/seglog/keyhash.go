// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
)

// A keyHash identifies a record key in the [keyMap], the hash table that compaction uses. The hash depends on a secret,
// so a producer cannot construct colliding keys.
type keyHash struct {
	rank uint64 // orders the keys that compete for a slot
	more uint32
	home uint32 // selects the slot where a search begins; not stored in the table
}

// A keyHasher computes the CBC-MAC of a message that consists of a key's length, as a varint, and the key's bytes.
// CBC-MAC is a pseudorandom function as long as no message is a prefix of another. The leading length ensures that.
type keyHasher struct {
	cipher  cipher.Block
	message []byte
}

// A key of more than longKey bytes is first shortened with SHA-256. SHA-256 costs less per byte than CBC-MAC, but more
// per call.
const longKey = 128

func newKeyHasher() *keyHasher {
	var secret [16]byte
	rand.Read(secret[:])
	c, _ := aes.NewCipher(secret[:]) // fails only for an invalid key length
	return &keyHasher{cipher: c}
}

func (h *keyHasher) of(key []byte) keyHash {
	const size = aes.BlockSize
	le := binary.LittleEndian
	m := binary.AppendUvarint(h.message[:0], uint64(len(key)))
	if len(key) > longKey {
		digest := sha256.Sum256(key)
		key = digest[:]
	}
	m = append(append(m, key...), make([]byte, size-1)...)
	h.message = m
	sum := m[:size]
	h.cipher.Encrypt(sum, sum)
	for m = m[size:]; len(m) >= size; m = m[size:] {
		le.PutUint64(sum, le.Uint64(sum)^le.Uint64(m))
		le.PutUint64(sum[8:], le.Uint64(sum[8:])^le.Uint64(m[8:]))
		h.cipher.Encrypt(sum, sum)
	}
	return keyHash{le.Uint64(sum), le.Uint32(sum[8:]), le.Uint32(sum[12:])}
}
