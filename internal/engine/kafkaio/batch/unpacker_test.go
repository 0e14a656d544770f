// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/bufpool"
	"github.com/millrace/millrace/internal/testkit"
)

// compressedFetch returns batches of one record each, with values of these lengths.
func compressedFetch(comp kgo.Compressor, r *rand.Rand, lengths ...int) (src []byte, values [][]byte) {
	for i, n := range lengths {
		value := bytes.Repeat([]byte{byte(i)}, n)
		for j := range n / (2 + r.IntN(8)) {
			value[j] = byte(r.Uint32())
		}
		var b Builder
		b.Add(nil, value, 0, nil)
		one := b.Finish(Producer{}, 0, comp, new(Scratch))
		binary.BigEndian.PutUint64(one, uint64(i))
		src, values = append(src, one...), append(values, value)
	}
	return src, values
}

func newUnpacker(fetched int) *Unpacker {
	pool := new(Unpackers)
	return pool.For(kgo.DefaultDecompressor(pool), fetched)
}

func unpacked(t *testing.T, src []byte, loan *FetchBuffer) Fetched {
	t.Helper()
	u := newUnpacker(len(src))
	f, err := Decode(src, 0, nil, u)
	if err != nil {
		t.Fatal(err)
	}
	f.Buffer = loan
	u.End(&f)
	return f
}

func TestUnpackedBatchesStayUntilTheirLoanIsReturned(t *testing.T) {
	testkit.Sequential(t)
	r := rand.New(rand.NewPCG(1, 2))
	for _, comp := range compressors[4:] {
		var held []Fetched
		var want [][][]byte
		for round := range 6 {
			src, values := compressedFetch(comp, r, 3000, 100, 3000, 200_000, 9000, bufpool.Most, 500, 500, 700_000, 700_000)
			f := unpacked(t, src, nil)
			if round%2 == 0 {
				f.Buffer.Return()
				continue
			}
			held, want = append(held, f), append(want, values)
		}
		for i, f := range held {
			for j, value := range want[i] {
				if !bytes.Equal(f.Records[j].Value, value) {
					t.Fatalf("batch %d of fetch %d has changed", j, i)
				}
			}
		}
	}
}

func TestUnpackedBatchesLieSideBySideAndTheirMemoryCounts(t *testing.T) {
	const batches, length = 40, 10_000
	lengths := make([]int, batches)
	for i := range lengths {
		lengths[i] = length
	}
	for _, comp := range compressors[4:] {
		src, _ := compressedFetch(comp, rand.New(rand.NewPCG(1, 2)), lengths...)
		u, returned := newUnpacker(len(src)), false
		f, err := Decode(src, 0, nil, u)
		taken := 0
		for _, memory := range u.taken {
			taken += cap(*memory)
		}
		if err != nil || len(u.taken) > 4 || taken-u.spare < batches*length*3/4 {
			t.Errorf("%d bytes lie in %d pieces of memory: %v", taken-u.spare, len(u.taken), err)
		}
		f.Buffer = NewFetchBuffer(func() { returned = true })
		u.End(&f)
		if f.Buffer.Return(); f.Bytes < int64(taken) || !returned {
			t.Errorf("%d of %d bytes count; the fetch's loan is returned: %t", f.Bytes, taken, returned)
		}
	}
}
