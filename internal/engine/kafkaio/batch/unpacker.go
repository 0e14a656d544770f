// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

// Unpackers is the pool of a client's decompressor, which keeps the client's limit and codecs. It finds the [Unpacker]
// that is at work on a batch. Other batches get new memory. The zero value is ready.
type Unpackers struct {
	mu   sync.Mutex
	busy map[*byte]*Unpacker // by the compressed bytes
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (p *Unpackers) GetDecompressBytes(src []byte, _ kgo.CompressionCodecType) []byte {
	p.mu.Lock()
	u := p.busy[startOf(src)]
	p.mu.Unlock()
	if u == nil {
		return nil
	}
	return u.room(len(src))
}

// PutDecompressBytes implements kgo.PoolDecompressBytes.
func (*Unpackers) PutDecompressBytes([]byte) {}

func (p *Unpackers) enter(src []byte, u *Unpacker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == nil {
		p.busy = map[*byte]*Unpacker{}
	}
	p.busy[startOf(src)] = u
}

func (p *Unpackers) leave(src []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.busy, startOf(src))
}

// For returns the Unpacker of a fetch of so many bytes. Unless codecs has p as its pool, each batch gets new memory.
func (p *Unpackers) For(codecs kgo.Decompressor, fetched int) *Unpacker {
	return &Unpacker{pool: p, codecs: codecs, left: fetched}
}

// An Unpacker decompresses the batches of one partition's fetch side by side, into memory that is used again. The first
// batch gets memory of its own, and tells how much the others need.
type Unpacker struct {
	pool   *Unpackers
	codecs kgo.Decompressor
	left   int     // bytes of the fetch that may still come
	growth float64 // of the last batch
	free   []byte  // empty; its capacity is the rest of the newest memory
	taken  []*[]byte
	spare  int // bytes of taken that hold no batch
}

// Decompress implements kgo.Decompressor.
func (u *Unpacker) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	u.pool.enter(src, u)
	defer u.pool.leave(src)
	plain, err := u.codecs.Decompress(src, codec)
	if startOf(plain) == startOf(u.free) {
		u.free, u.spare = plain[len(plain):], u.spare-len(plain)
	}
	u.left, u.growth = u.left-len(src), float64(len(plain))/float64(len(src)+1)
	return plain, err
}

// room returns the memory for a batch of so many compressed bytes.
func (u *Unpacker) room(compressed int) []byte {
	if need := u.estimate(compressed); need > cap(u.free) && need <= bufpool.Most {
		memory := bufpool.Take(min(max(need, u.estimate(u.left)), bufpool.Most))
		u.free, u.taken, u.spare = *memory, append(u.taken, memory), u.spare+cap(*memory)
	}
	return u.free
}

func (u *Unpacker) estimate(compressed int) int { return int(float64(compressed) * u.growth * 9 / 8) }

// End gives f the memory of its batches: with its loan, and in its bytes. The Unpacker is not used afterwards.
func (u *Unpacker) End(f *Fetched) {
	if len(u.taken) == 0 {
		return
	}
	taken, fetch := u.taken, f.Loan
	f.Loan = NewFetchBuffer(func() {
		fetch.Return() // batches that are not compressed stay in it
		for _, memory := range taken {
			if invariant.Enabled { // a test notices who still reads it
				clear((*memory)[:cap(*memory)])
			}
			bufpool.Give(memory)
		}
	})
	f.Bytes += int64(u.spare)
}

// startOf returns where the memory of b begins, or nil if it has none.
func startOf(b []byte) *byte {
	if cap(b) == 0 {
		return nil
	}
	return &b[:1][0]
}
