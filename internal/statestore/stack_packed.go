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

// A packed holds the packed rows of a store: an in-memory copy of the encoded rows of its backing store. They take over
// most of the memory of the entry cache, which holds decoded values, and up to twice as many rows fit. A lookup of a
// packed row costs a tenth of a read of the backing store, plus the decoding.
//
// A scan of the backing store fills the copy in steps, and later writes update it. Nothing is evicted: rows that do not
// fit are left out. stack_packing.go decides when a store has packed rows.
type packed struct {
	rows      *pack.Table // nil: there are none
	scanning  bool
	unscanned []byte // the key at which the scan goes on
	partial   bool   // a row did not fit

	scanned, scannedBytes int64 // rows scanned so far, and the bytes of their keys and values

	written int64            // rows written to the backing store since the scan began
	lookups int              // lookups that missed the cache and searched the packed rows
	inUse   distinct.Counter // counts their distinct keys
}

const (
	packStepRows  = 4 << 10 // rows per step of the scan
	packStepBytes = 4 << 20 // bytes after which a step ends early

	// While a store has packed rows, only one in this many lookups adds its row to the entry cache. The numbers are
	// primes, so that a cyclic access pattern rarely aligns with them.
	packAdmitsOneOf       = 17
	packAdmitsOneCopiedOf = 257 // the same, for values that are decoded by a plain copy
)

// complete reports whether all rows of the backing store are packed.
func (p *packed) complete() bool { return p.rows != nil && !p.scanning && !p.partial }

// find returns the stored timestamp and value of key. The last result is false if the packed rows cannot tell whether
// the key exists.
func (p *packed) find(hash uint64, key []byte) (body []byte, ok, known bool) {
	if p.rows == nil {
		return nil, false, false
	}
	body, ok = p.rows.Get(hash, key)
	return body, ok, ok || p.complete()
}

// note updates the packed rows for a change of the backing store.
func (p *packed) note(hash uint64, c Write, limit int64) {
	if p.written++; c.Delete {
		p.rows.Delete(hash, c.Key)
	} else if !p.rows.Put(hash, c.Key, c.Value, limit) {
		p.partial = true
	}
}

// scan adds the next rows of the backing store. Scanning ends at the last row, or at the memory limit.
func (p *packed) scan(base BackingStore, seed *keyhash.Seed, limit int64) error {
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

// packLimit returns the memory limit of the packed rows. The rest of the store's share is for the hottest decoded rows.
func (s *stack) packLimit() int64 { return s.share.Room(s.opt.CacheBytes, 0) / 16 * 15 }

// packCeiling returns the size at which packed rows are dropped. It leaves a margin above packLimit, because that limit
// fluctuates with the memory of other stores.
func (s *stack) packCeiling() int64 { return s.packLimit() / 8 * 9 }

// packedBytes returns the memory of the packed rows, including the copy for queries (keyvalue_packed.go).
func (s *stack) packedBytes() int64 { return s.packed.rows.Bytes() + s.packedView.bytes() }

// dropUnfitPack drops the packed rows if they exceed their ceiling, or if write buffers take all memory, as they do
// while the brokers are unreachable.
func (s *stack) dropUnfitPack() {
	if packed := s.packedBytes(); packed > 0 && (packed > s.packCeiling() || s.opt.Budget != nil && s.opt.Budget.Full()) {
		s.dropView()
		s.endPacking()
	}
}

// lagBesidePack reduces the usual memory limit of the committed write buffers, to leave space for packed rows.
func (s *stack) lagBesidePack(usual int64) int64 {
	if s.packedBytes() == 0 || s.opt.CacheBytes > 0 {
		return usual
	}
	room := s.packLimit()
	return min(usual, max(room-s.packedBytes(), room/8))
}

// passesCache reports whether the next read-only lookup should bypass the entry cache. With packed rows most lookups
// do, because adding an entry and evicting another usually costs more than it saves. A hot row is looked up so often
// that it soon enters the cache anyway.
func (s *stack) passesCache() bool {
	switch {
	case s.packed.rows == nil:
		return false
	case s.packed.complete() && !s.packing.decodes:
		return s.lookups%packAdmitsOneCopiedOf != 0
	}
	return s.lookups%packAdmitsOneOf != 0
}

// peek returns the value of the key in s.keyBuf, and adds nothing to the cache.
func (s *core) peek() (v slab.Ref, timestamp int64, ok bool, err error) {
	hash := s.hash(s.keyBuf)
	s.lookups++
	s.prefetching.next++
	s.prefetching.lookedUp(hash)
	if e := s.cached(hash); e != nil {
		return e.lend(), e.Timestamp, e.OK, nil
	}
	if s.fold != nil {
		return s.noValue(ErrRestoring)
	}
	return s.decoded(s.uncachedBuffers(), hash, s.keyBuf)
}
