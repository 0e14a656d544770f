// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/internal/statestore/distinct"
	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/statestore/pack"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A packed is an encoded copy of the rows of a base on disk. It takes the place of most of the decoded cache, and holds up to
// twice as many rows. A lookup there costs a tenth of a read of the base, and the decoding.
//
// The base is scanned into it in steps between reads, and later writes to the base change it too. Nothing is evicted: rows
// that do not fit stay outside. stack_packing.go decides when a store has one.
type packed struct {
	rows      *pack.Table // nil: there are none
	scanning  bool
	unscanned []byte // the key at which the scan goes on
	partial   bool   // a row did not fit

	scanned, scannedBytes int64 // rows so far, and their keys and values

	written int64            // rows that the base has got since the scan began
	lookups int              // that have come as far as the packed rows
	inUse   distinct.Counter // their keys
}

const (
	packStepRows  = 4 << 10 // that a step of the scan takes
	packStepBytes = 4 << 20 // after which it ends earlier

	// The cache admits the row of one lookup in so many. These are primes, so that few rounds of keys keep step with them.
	packAdmitsOneOf       = 17
	packAdmitsOneCopiedOf = 257 // if a hit saves only a copy of the value
)

// complete reports whether the base has no other rows.
func (p *packed) complete() bool { return p.rows != nil && !p.scanning && !p.partial }

// find returns what the base has under key, if that is known.
func (p *packed) find(hash uint64, key []byte) (body []byte, ok, known bool) {
	if p.rows == nil {
		return nil, false, false
	}
	body, ok = p.rows.Get(hash, key)
	return body, ok, ok || p.complete()
}

// note copies a change of the base.
func (p *packed) note(hash uint64, c Write, limit int64) {
	if p.written++; c.Delete {
		p.rows.Delete(hash, c.Key)
	} else if !p.rows.Put(hash, c.Key, c.Value, limit) {
		p.partial = true
	}
}

// scan adds the next rows of the base. It ends with the base or with the room.
func (p *packed) scan(base Base, seed *keyhash.Seed, limit int64) error {
	it, err := base.Iterate(p.unscanned, nil, Forward)
	if err != nil {
		return err
	}
	more, n, size := it.Next(), 0, 0
	for ; more && n < packStepRows && size < packStepBytes; n++ {
		key, body := it.Key(), it.Value()
		fits := p.rows.Put(seed.Sum(key), key, body, limit)
		p.partial, size = p.partial || !fits, size+len(key)+len(body)
		more = (fits || len(key)+len(body) > pack.LongestRow) && it.Next()
	}
	p.scanned, p.scannedBytes = p.scanned+int64(n), p.scannedBytes+int64(size)
	if p.scanning = more; more {
		p.unscanned = bytes.Clone(it.Key())
	}
	return errors.Join(it.Err(), it.Close())
}

func (p *packed) drop() { *p = packed{} }

// packLimit returns the limit of the packed rows. The rest of the store's part is for the rows that are used most.
func (s *stack) packLimit() int64 { return s.share.Room(s.opt.CacheBytes, 0) / 16 * 15 }

// packCeiling returns the size at which packed rows are dropped. It is above their limit, which moves with the other stores.
func (s *stack) packCeiling() int64 { return s.packLimit() / 8 * 9 }

// packedBytes returns the memory of the packed rows, also those of the view.
func (s *stack) packedBytes() int64 { return s.packed.rows.Bytes() + s.packedView.bytes() }

// dropUnfitPack drops packed rows above their ceiling, or when layers take all memory, as they do while the brokers are away.
func (s *stack) dropUnfitPack() {
	if packed := s.packedBytes(); packed > 0 && (packed > s.packCeiling() || s.opt.Budget != nil && s.opt.Budget.Full()) {
		s.dropView()
		s.endPacking()
	}
}

// lagBesidePack returns the limit of the committed layers, which have to make room for packed rows.
func (s *stack) lagBesidePack(usual int64) int64 {
	if s.packedBytes() == 0 || s.opt.CacheBytes > 0 {
		return usual
	}
	room := s.packLimit()
	return min(usual, max(room-s.packedBytes(), room/8))
}

// passesCache reports whether the next lookup, which only reads, is to leave its row out of the cache. Beside packed rows,
// adding a row and evicting another cost more than most rows save. One that is often read gets in soon enough.
func (s *stack) passesCache() bool {
	switch {
	case s.packed.rows == nil:
		return false
	case s.packed.complete() && !s.packing.decodes:
		return s.lookups%packAdmitsOneCopiedOf != 0
	}
	return s.lookups%packAdmitsOneOf != 0
}

// peek returns the value of keyBuf, and adds nothing to the cache.
func (s *core) peek() (v slab.Ref, timestamp int64, ok bool, err error) {
	hash := s.hash(s.keyBuf)
	s.lookups++
	s.warmth.next++
	s.warmth.lookedUp(hash)
	if e := s.cached(hash); e != nil {
		return e.lend(), e.Timestamp, e.OK, nil
	}
	if s.fold != nil {
		return s.noValue(ErrRestoring)
	}
	return s.decoded(s.uncachedLayers(), hash, s.keyBuf)
}
