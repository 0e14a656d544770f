// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
)

// Unread holds records of a fetch that are not decoded yet. Their batches are already verified and decompressed. The
// goroutine that processes the records decodes a few at a time, so that they stay in the CPU cache.
type Unread struct {
	runs    []run
	records int // an upper bound
	piece   int
	slab    headerSlab
}

// LendHeaders allows Next to reuse the memory of headers. The headers that Next returns are then valid only until the
// next call, and only as long as the keys and values of their records. u may be nil.
func (u *Unread) LendHeaders() {
	if u != nil {
		u.slab.lends = true
	}
}

// Next decodes the next records. Their number is limited by the argument piece of [Begin]. After an error, which wraps
// [ErrCorrupt], no records remain.
func (u *Unread) Next() ([]plan.Raw, error) {
	records := newRecords(min(u.piece, u.records))
	u.slab.reuse()
	for len(u.runs) > 0 && len(records) < u.piece {
		r := &u.runs[0]
		u.records -= r.most()
		var err error
		if records, err = r.read(records, u.piece, &u.slab); err != nil {
			u.runs = nil
			return nil, corruptAt(r.head.BaseOffset, err)
		}
		if u.records += r.most(); r.left == 0 {
			*r, u.runs = run{}, u.runs[1:]
		}
	}
	return records, nil
}

// Keys yields the keys of the records without consuming them, and reports whether it reached the end. It stops at
// corrupt data, which Next reports later. A nil Unread has no keys.
func (u *Unread) Keys(yield func(key []byte) bool) bool {
	if u == nil {
		return true
	}
	for _, r := range u.runs {
		for all := (reader{src: r.body}); r.left > 0; r.left-- {
			in := reader{src: all.bytes()}
			in.skip(1)  // attributes
			in.varint() // time
			offset := r.head.BaseOffset + in.varint()
			if key := in.bytes(); in.failed || offset >= r.from && !yield(key) {
				return false
			}
		}
	}
	return true
}

// Empty reports whether all records are decoded. A nil Unread is empty.
func (u *Unread) Empty() bool { return u == nil || len(u.runs) == 0 }

func corruptAt(offset int64, err error) error {
	return fmt.Errorf("%w at offset %d: %w", ErrCorrupt, offset, err)
}

// A run is the part of one batch that is not decoded yet.
type run struct {
	head recordbatch.Header
	body []byte // not compressed
	left uint32
	from int64 // records before this offset are skipped
}

// most returns the number of records left, capped at what the size of the body allows.
func (r *run) most() int { return int(min(int64(r.left), int64(len(r.body)/minRecordBytes))) }

// read appends records to dst until dst has limit records or the run ends.
func (r *run) read(dst []plan.Raw, limit int, slab *headerSlab) ([]plan.Raw, error) {
	base, epoch, firstTime := r.head.BaseOffset, r.head.LeaderEpoch, r.head.BaseTimestamp
	body, first, begin := r.body, len(dst), 0
	for ; r.left > 0 && len(dst) < limit; r.left-- {
		length, at := uvarint(body, begin)
		if length&1 != 0 || at > len(body) || length>>1 > uint64(len(body)-at) {
			return dst, errShort
		}
		begin = at + int(length>>1)
		record := body[:begin]
		time, at := uvarint(record, at+1) // skip the attributes byte, which is unused
		delta, at := uvarint(record, at)
		size, at := uvarint(record, at)
		key, at := field(record, at, size)
		size, at = uvarint(record, at)
		value, at := field(record, at, size)
		count, at := uvarint(record, at)
		if at > len(record) {
			return dst, errShort
		}
		var headers []plan.Header
		if count != 0 {
			if headers = slab.read(record[at:], unzigzag(count), min(r.most(), limit-len(dst))); headers == nil {
				return dst, errShort
			}
		}
		if offset := base + unzigzag(delta); offset >= r.from {
			dst = append(dst, plan.Raw{})
			raw := &dst[len(dst)-1] // in place: a literal would be built and then copied
			raw.Key, raw.Value, raw.Headers = key, value, headers
			raw.Timestamp, raw.Offset, raw.Epoch = firstTime+unzigzag(time), offset, epoch
		}
	}
	r.body = body[begin:]
	for i := first; r.head.LogAppendTime() && i < len(dst); i++ {
		dst[i].Timestamp = r.head.MaxTimestamp
	}
	return dst, nil
}

// uvarint reads the number at src[at], and returns the position after it. On failure the position is beyond len(src),
// so all later reads fail too. It is faster than a [reader], because the position can stay in a register.
func uvarint(src []byte, at int) (u uint64, next int) {
	for shift := 0; uint(at) < uint(len(src)) && shift < 64; shift += 7 {
		b := src[at]
		at++
		if u |= uint64(b&0x7f) << (shift & 63); b < 0x80 {
			return u, at
		}
	}
	return 0, len(src) + 1
}

// field returns the bytes that start at src[at]. size is their length, zigzag-encoded; a negative length yields nil. On
// failure the returned position is beyond len(src).
func field(src []byte, at int, size uint64) (b []byte, next int) {
	if size&1 != 0 || at > len(src) {
		return nil, at
	}
	if size>>1 > uint64(len(src)-at) {
		return nil, len(src) + 1
	}
	next = at + int(size>>1)
	return src[at:next:next], next
}

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

var errShort = errors.New("it is shorter than it says")
