// SPDX-License-Identifier: Apache-2.0

package keysort_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sys/keysort"
)

func TestWordsGiveWhatBytesGive(t *testing.T) {
	text := []byte("abcdefghijklmnopqrstuvwxyz")
	for n := range len(text) {
		key := text[:n:n]
		for at := range n + 1 {
			if got, want := keysort.HeadAt(key, at), keysort.Head(key[at:]); got != want {
				t.Errorf("HeadAt(%q, %d) = %x, want %x", key, at, got, want)
			}
			other := slices.Clone(text)
			if other[at] ^= 0x80; keysort.Alike(key, other) != at {
				t.Errorf("Alike(%q, %q) = %d, want %d", key, other, keysort.Alike(key, other), at)
			}
		}
	}
}
