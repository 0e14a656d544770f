// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"github.com/millrace/millrace/internal/statestore/distinct"
	"github.com/millrace/millrace/internal/statestore/pack"
)

// A packing decides when a key-value store packs its rows, that is, keeps an in-memory copy of their encoded form (see
// [packed]). The store tries packing if it would save time on reads of the backing store, and at least half of the rows
// fit. It stops if lookups still often read the backing store, or if all keys in use would fit in the cache of decoded
// values.
type packing struct {
	entryBytes int64 // size of a decoded row in the cache; 0: the store never packs
	outside    bool  // values take memory outside their entries
	decodes    bool  // decoding a value is more than a copy

	period packPeriod
	rest   int64 // periods until the next try

	began        int64   // the value of stack.lookups when the current try began
	decodedBytes int64   // size of an average decoded row at that time
	maxReads     float64 // packing pays off while the reads of the backing store per lookup stay below this
}

// A packPeriod is the interval between two decisions. It counts the reads of the backing store that find a row.
type packPeriod struct {
	began                      int64 // the value of stack.lookups at the start
	reads, keyBytes, bodyBytes int64
	evicted                    bool // the cache was full
}

const (
	packPeriodReads = 4 << 10 // length of a period, in reads of the backing store
	packStepReads   = 128     // reads between two steps of the scan that packs the rows
	packUsualRow    = 1 << 10 // longer rows are not packed, since they take about as much memory as decoded ones
	packSample      = 4       // distinct keys are counted over packSample * (number of packed rows) lookups
	packRest        = 16      // after a failed try, the next waits for packRest * (number of packed rows) reads

	// Approximate costs in ns of reading a row from the backing store, reading a packed row, and decoding one byte.
	baseCost, packedCost, decodeCost = 2500, 200, 5
	// With packing, each written row costs an extra writeCost reads of the backing store. The reason is that packed
	// rows leave little memory for write buffers, so the backing store compacts more often.
	writeCost = 0.4
)

// allowPacking enables packing for a store whose rows do not expire. It does nothing if the backing store is in memory,
// because reading that is hardly slower than reading packed rows.
func (s *core) allowPacking() {
	if _, inMemory := s.base.(*memoryBase); !inMemory {
		s.packing = packing{entryBytes: s.entries.bytes(&entry{}), outside: !s.flat, decodes: s.values.length == nil}
	}
}

// countRead counts a read of the backing store that has found a row, and advances packing when a step is due.
func (s *stack) countRead(keyBytes, bodyBytes int) {
	p := &s.packing.period
	p.reads, p.keyBytes, p.bodyBytes = p.reads+1, p.keyBytes+int64(keyBytes), p.bodyBytes+int64(bodyBytes)
	switch {
	case s.packed.scanning && p.reads >= packStepReads:
		if s.packed.scan(s.base, s.seed, s.packLimit()) != nil {
			s.endPacking() // a later lookup of the same data returns the error
		} else if s.packed.complete() {
			s.filter.drop()
		}
	case p.reads < packPeriodReads:
		return
	case s.packed.rows != nil:
		if !s.packPays() {
			s.endPacking()
		}
	case s.packing.rest > 0:
		s.packing.rest--
	default:
		s.tryPacking()
	}
	*p = packPeriod{began: s.lookups}
}

// packPays reports whether the remaining reads and the writes are cheap enough to keep the packed rows.
func (s *stack) packPays() bool {
	k := &s.packing
	writes := float64(s.packed.written) / float64(s.lookups-k.began+1)
	return k.period.readsPer(s.lookups)+writeCost*writes <= k.maxReads
}

// readsPer returns the share of the period's lookups that have read the backing store.
func (p *packPeriod) readsPer(lookups int64) float64 {
	return float64(p.reads) / float64(max(lookups-p.began, p.reads))
}

// tryPacking begins to pack rows, if the last period suggests that it will pay off.
func (s *stack) tryPacking() {
	k := &s.packing
	base, counted := s.base.(Counted)
	key, body := k.period.keyBytes/k.period.reads, k.period.bodyBytes/k.period.reads
	if k.entryBytes == 0 || !counted || s.loading != nil || key+body > packUsualRow {
		return
	}
	decoding := 0.0
	if k.decodes {
		decoding = decodeCost * float64(body-stampLen)
	}
	reads, cost := k.period.readsPer(s.lookups), (packedCost+decoding)/(baseCost+decoding) // in backing store reads per lookup
	if reads < 1.5*cost {
		return
	}
	k.decodedBytes, k.maxReads = k.decoded(key, body), 0.75*reads-cost
	rows, limit := base.About(), s.packLimit()
	if size := rows * (key + body + pack.RowBytes); !s.fitDecoded(rows) && (size <= limit || size <= 2*limit && k.period.evicted) {
		s.packed, k.began = packed{rows: pack.New(s.seed), scanning: true}, s.lookups
	}
}

// decoded returns the memory of a row in the cache.
func (k *packing) decoded(keyBytes, bodyBytes int64) int64 {
	n := k.entryBytes
	if keyBytes > shortKey {
		n += keyBytes
	}
	if k.outside {
		n += bodyBytes - stampLen
	}
	return n
}

// fitDecoded reports whether the entry cache could hold the given number of average rows, if there were no packed rows.
func (s *stack) fitDecoded(rows int64) bool {
	return rows*s.packing.decodedBytes <= s.share.Cache(s.opt.CacheBytes)
}

// countPacked counts a lookup that has reached the packed rows.
func (s *stack) countPacked(hash uint64) {
	p := &s.packed
	p.inUse.Add(hash)
	if p.lookups++; p.lookups < packSample*max(p.rows.Len(), packStepRows) {
		return
	}
	if s.fitDecoded(p.inUse.About() / 3 * 4) { // allow for the estimate's error
		s.endPacking()
	}
	p.lookups, p.inUse = 0, distinct.Counter{}
}

// endPacking drops packed rows that did not pay off, and delays the next try.
func (s *stack) endPacking() {
	s.packing.rest = packRest * int64(max(s.packed.rows.Len(), packStepRows)) / packPeriodReads
	s.packed.drop()
}
