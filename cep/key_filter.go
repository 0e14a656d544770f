// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"hash/maphash"
	"math"

	"github.com/millrace/millrace/serde"
)

// A keyFilter is a counting Bloom filter of the keys that have partial matches. It saves the store lookup for most keys
// that have none.
type keyFilter[K any] struct {
	keys   serde.Serde[K]
	seed   maphash.Seed
	counts []uint8 // indexed by the low bits of the hash; a count of MaxUint8 is never decremented
	n      int
	buf    []byte
}

const (
	leastCounts = 1 << 16
	mostCounts  = 1 << 20 // beyond mostCounts/8 keys, the filter lets most keys pass
)

func newKeyFilter[K any](keys serde.Serde[K]) *keyFilter[K] {
	return &keyFilter[K]{keys: keys, seed: maphash.MakeSeed(), counts: make([]uint8, leastCounts)}
}

// at returns the counter of a key.
func (p *keyFilter[K]) at(key K) (*uint8, error) {
	var err error
	if p.buf, err = p.keys.Append(p.buf[:0], key); err != nil {
		return nil, err
	}
	return &p.counts[maphash.Bytes(p.seed, p.buf)&uint64(len(p.counts)-1)], nil
}

// fill makes every key pass the filter.
func (p *keyFilter[K]) fill() {
	for i := range p.counts {
		p.counts[i] = math.MaxUint8
	}
}

// has reports whether a key may have partial matches.
func (p *keyFilter[K]) has(key K) (bool, error) {
	count, err := p.at(key)
	return err != nil || *count > 0, err
}

// add records that a key has partial matches.
func (p *keyFilter[K]) add(key K) error {
	if p.n++; p.n > len(p.counts)/8 && len(p.counts) < mostCounts {
		p.counts = append(p.counts, p.counts...) // in the doubled table, an old key may fall in either half
	}
	count, err := p.at(key)
	if err == nil && *count < math.MaxUint8 {
		*count++
	}
	return err
}

// remove records that a key has no partial matches any more.
func (p *keyFilter[K]) remove(key K) error {
	p.n--
	count, err := p.at(key)
	if err == nil && *count > 0 && *count < math.MaxUint8 {
		*count--
	}
	return err
}
