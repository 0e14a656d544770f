// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"sync"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/invariant"
)

// MostUnpacked is the limit of a decompressed batch in bytes: the default of kgo.MaxDecompressBatchBytes.
const MostUnpacked = 1 << 30

// An Unpacker decompresses the batches of one partition's fetch side by side, into memory that is used again. The first
// batch gets memory of its own, and tells how much the others need.
type Unpacker struct {
	codecs kgo.Decompressor // writes to free
	left   int              // bytes of the fetch that may still come
	growth float64          // of the last batch
	free   []byte           // empty; its capacity is the rest of the newest memory
	taken  []*[]byte
	spare  int // bytes of taken that hold no batch
}

var unpackers = sync.Pool{New: func() any {
	u := new(Unpacker)
	u.codecs = kgo.DefaultDecompressor(u)
	return u
}}

// NewUnpacker returns one for a fetch of so many bytes.
func NewUnpacker(fetched int) *Unpacker {
	u := unpackers.Get().(*Unpacker)
	*u = Unpacker{codecs: u.codecs, left: fetched}
	return u
}

// Decompress implements kgo.Decompressor.
func (u *Unpacker) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if need := u.estimate(len(src)); need > cap(u.free) && need <= 1<<mostShift {
		memory := takeMemory(min(max(need, u.estimate(u.left)), 1<<mostShift))
		u.free, u.taken, u.spare = *memory, append(u.taken, memory), u.spare+cap(*memory)
	}
	plain, err := u.codecs.Decompress(src, codec)
	if len(plain) > MostUnpacked {
		return nil, kgo.ErrMaxDecompress
	}
	if unsafe.SliceData(plain) == unsafe.SliceData(u.free) {
		u.free, u.spare = plain[len(plain):], u.spare-len(plain)
	}
	u.left, u.growth = u.left-len(src), float64(len(plain))/float64(len(src)+1)
	return plain, err
}

func (u *Unpacker) estimate(compressed int) int { return int(float64(compressed) * u.growth * 9 / 8) }

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (u *Unpacker) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return u.free }

// PutDecompressBytes implements kgo.PoolDecompressBytes.
func (*Unpacker) PutDecompressBytes([]byte) {}

// End gives f the memory of its batches: with its loan, and in its bytes. The Unpacker is not used afterwards.
func (u *Unpacker) End(f *Fetched) {
	if taken, fetch := u.taken, f.Loan; len(taken) > 0 {
		f.Bytes += int64(u.spare)
		f.Loan = NewLoan(func() {
			fetch.Return()
			for _, memory := range taken {
				if invariant.Enabled { // a test notices who still reads it
					clear((*memory)[:cap(*memory)])
				}
				giveMemory(memory)
			}
		})
	}
	u.free, u.taken = nil, nil
	unpackers.Put(u)
}
