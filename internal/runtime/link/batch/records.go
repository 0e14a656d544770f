// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"errors"
	"fmt"
	"unsafe"

	"github.com/millrace/millrace/internal/plan"
)

// Unread is records of a fetch that are not decoded yet. Their batches are verified and decompressed.
// Decoded a few at a time, by the goroutine that processes them, records stay in the processor's cache.
type Unread struct {
	runs    []run
	records int // at most
	piece   int
	slab    headerSlab
}

// LendHeaders says that the headers of the records from Next are needed only until the next call, and no longer than their
// keys and values. u may be nil.
func (u *Unread) LendHeaders() {
	if u != nil {
		u.slab.lends = true
	}
}

// Next decodes the next records, as many as [Begin] was told at most. After an error, which is an [ErrCorrupt], there
// are no more.
func (u *Unread) Next() ([]plan.Raw, error) {
	records := room(min(u.piece, u.records))
	u.slab.reuse()
	for len(u.runs) > 0 && len(records) < u.piece {
		r := &u.runs[0]
		u.records -= r.most()
		var err error
		if records, err = r.read(records, u.piece, &u.slab); err != nil {
			u.runs = nil
			return nil, corruptAt(r.head.base(), err)
		}
		if u.records += r.most(); r.left == 0 {
			*r, u.runs = run{}, u.runs[1:]
		}
	}
	return records, nil
}

// Keys yields the keys of the records without taking them, and reports whether it has come to their end. It stops at
// damage, which Next reports in its turn. A nil Unread has none.
func (u *Unread) Keys(yield func(key []byte) bool) bool {
	if u == nil {
		return true
	}
	for _, r := range u.runs {
		for all := (reader{src: r.body}); r.left > 0; r.left-- {
			in := reader{src: all.bytes()}
			in.skip(1)  // attributes
			in.varint() // time
			offset := r.head.base() + in.varint()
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

// A run is the records of one batch that are left to be decoded.
type run struct {
	head head
	body []byte // not compressed; the capacity behind it may be read
	left uint32
	from int64 // records before this offset are left out
}

// most returns how many records the run can have, whatever it claims.
func (r *run) most() int { return int(min(int64(r.left), int64(len(r.body)/leastRecord))) }

// read appends records to dst until that has limit of them, or the run ends.
func (r *run) read(dst []plan.Raw, limit int, slab *headerSlab) ([]plan.Raw, error) {
	first := len(dst)
	for r.left > 0 && len(dst) < limit {
		if dst = r.readPlain(dst, limit, slab); r.left == 0 || len(dst) == limit {
			break
		}
		raw, err := r.readAny()
		if err != nil {
			return dst, err
		}
		if raw.Offset >= r.from {
			dst = append(dst, raw)
		}
	}
	for i := first; r.head.attributes()&attrLogTime != 0 && i < len(dst); i++ {
		dst[i].Timestamp = r.head.latestTime()
	}
	return dst, nil
}

// readAny decodes the next record.
func (r *run) readAny() (plan.Raw, error) {
	in := reader{src: r.body}
	length := in.varint()
	if in.failed || length < 0 || length > int64(len(in.src)) {
		return plan.Raw{}, errShort
	}
	r.body, in.src = in.src[length:], in.src[:length]
	r.left--
	in.skip(1) // attributes, of which there are none
	raw := plan.Raw{Timestamp: r.head.firstTime() + in.varint(), Offset: r.head.base() + in.varint(), Epoch: r.head.epoch()}
	raw.Key, raw.Value = in.bytes(), in.bytes()
	n := in.varint()
	if n < 0 || n > int64(len(in.src)/leastHeader) {
		return plan.Raw{}, errShort
	}
	if n > 0 {
		raw.Headers, in.src = make([]plan.Header, n), bytes.Clone(in.src) // steps may keep headers
		for i := range raw.Headers {
			key := in.bytes() // no value reaches it, so it does not change
			raw.Headers[i].Key, raw.Headers[i].Value = unsafe.String(unsafe.SliceData(key), len(key)), in.bytes()
		}
	}
	if in.failed {
		return plan.Raw{}, errShort
	}
	return raw, nil
}

var errShort = errors.New("it is shorter than it says")
