// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/bufpool"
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
		b.Add(key, value, 0, nil)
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
		if b.Cap() > max(2*(b.Len()+framing), bufpool.Least) {
			t.Fatalf("a batch of %d bytes holds %d", b.Len(), b.Cap())
		}
		b.Release()
		added[i] = nil
	}
}

// A lane has many batches under way. None may keep the room that the compressor needed.
func TestCompressedBatchesKeepTheirOwnBytesAndLittleMore(t *testing.T) {
	snappy, _ := kgo.DefaultCompressor(kgo.SnappyCompression())
	var scratches [4]Scratch
	for round := range 3 {
		var sent, values [len(scratches)][]byte
		for i := range scratches {
			var b Builder
			values[i] = bytes.Repeat([]byte{byte(round), byte(i)}, 100_000>>(3*round))
			b.Add(nil, values[i], 0, nil)
			sent[i] = b.Finish(Producer{}, 0, snappy, &scratches[i])
			b.Release()
		}
		for i, batch := range sent {
			got, err := Decode(batch, 0, nil, kgo.DefaultDecompressor())
			if err != nil || !bytes.Equal(got.Records[0].Value, values[i]) || cap(batch) > len(values[i])/8 {
				t.Fatalf("batch %d of round %d holds %d bytes for %d, or has another value: %v", i, round, cap(batch), len(values[i]), err)
			}
			scratches[i].Release()
		}
	}
}
