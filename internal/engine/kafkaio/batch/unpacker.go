// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

// Unpackers is a memory pool for franz-go's decompressor. Using that decompressor keeps the client's size limit and
// codecs in force. When the decompressor requests memory for a batch, Unpackers routes the request to the [Unpacker]
// that is decompressing the batch. Other batches get newly allocated memory. The zero value is ready to use.
type Unpackers struct {
	mu   sync.Mutex
	busy map[*byte]*Unpacker // by the address of the compressed bytes
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (p *Unpackers) GetDecompressBytes(src []byte, _ kgo.CompressionCodecType) []byte {
	p.mu.Lock()
	u := p.busy[startOf(src)]
	p.mu.Unlock()
	if u == nil {
		return nil
	}
	return u.memoryFor(len(src))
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

// For returns an Unpacker for a fetch of the given size. If codecs does not use p as its pool, each batch gets newly
// allocated memory.
func (p *Unpackers) For(codecs kgo.Decompressor, fetched int) *Unpacker {
	return &Unpacker{pool: p, codecs: codecs, left: fetched}
}

// An Unpacker decompresses the batches that one fetch returned for one partition, and packs the results into pooled
// blocks of memory. The first batch is allocated separately, and its compression ratio predicts how much the others
// need.
type Unpacker struct {
	pool   *Unpackers
	codecs kgo.Decompressor
	left   int     // compressed bytes that may still follow
	growth float64 // compression ratio of the last batch
	free   []byte  // empty; its capacity is the rest of the newest block
	taken  []*[]byte
	spare  int // bytes of the blocks in taken that hold no batch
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

// memoryFor returns the memory for decompressing a batch of the given compressed size.
func (u *Unpacker) memoryFor(compressed int) []byte {
	if need := u.estimate(compressed); need > cap(u.free) && need <= bufpool.Most {
		memory := bufpool.Take(min(max(need, u.estimate(u.left)), bufpool.Most))
		u.free, u.taken, u.spare = *memory, append(u.taken, memory), u.spare+cap(*memory)
	}
	return u.free
}

func (u *Unpacker) estimate(compressed int) int { return int(float64(compressed) * u.growth * 9 / 8) }

// End hands the pooled memory to f: it adds the memory to f's buffer and counts it in f.Bytes. The Unpacker must not be
// used afterwards.
func (u *Unpacker) End(f *Fetched) {
	if len(u.taken) == 0 {
		return
	}
	taken, fetch := u.taken, f.Buffer
	f.Buffer = NewFetchBuffer(func() {
		fetch.Return() // held until now, because uncompressed batches point into the fetch buffer
		for _, memory := range taken {
			if invariant.Enabled { // lets tests catch a use after the return
				clear((*memory)[:cap(*memory)])
			}
			bufpool.Give(memory)
		}
	})
	f.Bytes += int64(u.spare)
}

// startOf returns the address of the memory of b, or nil if it has none.
func startOf(b []byte) *byte {
	if cap(b) == 0 {
		return nil
	}
	return &b[:1][0]
}
