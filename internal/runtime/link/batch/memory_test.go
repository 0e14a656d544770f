// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// Batches grow through all sizes and beyond the largest, in memory that others have used.
func TestBuildersThatShareTheirMemoryKeepTheirOwnRecords(t *testing.T) {
	rng, text := rand.New(rand.NewPCG(1, 2)), make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text)
	some := func(most int) []byte { return text[rng.IntN(1000):][:rng.IntN(most)] }
	var builders [5]Builder
	var added [len(builders)][][2][]byte
	for range 20_000 {
		i := rng.IntN(len(builders))
		b, key, value := &builders[i], some(20), some(20)
		if rng.IntN(50) == 0 {
			value = some(1 << rng.IntN(21))
		}
		b.AddPlain(key, value, 0)
		if added[i] = append(added[i], [2][]byte{key, value}); rng.IntN(10<<i) > 0 {
			continue
		}
		got, err := Decode(b.Finish(Producer{}, 0, nil, nil), 0, nil, nil)
		if err != nil || len(got.Records) != len(added[i]) {
			t.Fatalf("%d of %d records are read: %v", len(got.Records), len(added[i]), err)
		}
		for n, r := range got.Records {
			if !bytes.Equal(r.Key, added[i][n][0]) || !bytes.Equal(r.Value, added[i][n][1]) {
				t.Fatalf("record %d is %x: %.20x, want %.20x", n, r.Key, r.Value, added[i][n])
			}
		}
		if b.Cap() > max(2*(b.Len()+framing), 1<<leastShift) {
			t.Fatalf("a batch of %d bytes holds %d", b.Len(), b.Cap())
		}
		b.Release()
		added[i] = nil
	}
}
