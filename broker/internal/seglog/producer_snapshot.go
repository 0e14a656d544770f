// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/kafka/crc"
)

// A producer snapshot stores the state of all idempotent producers as of an offset, so that recovery need not read the
// batches before it. Its format, in big endian:
//
//	header          magic "MRPS" | version uint16 = 1 or 2 | offset int64 | producer count uint32
//	each producer   id int64 | epoch int16 | last seen int64 | batch count uint8
//	  each batch    first sequence int32 | last sequence int32 | last offset int64 | max timestamp int64
//	  in version 2  coordinator epoch int32 | first offset of the open transaction int64
//	trailer         CRC-32C uint32 of all preceding bytes
//
// Version 2 is written only if some producer has had a transaction. Its two fields are -1 if they do not apply.
const (
	snapshotMagic       = "MRPS"
	snapshotPlain       = 1
	snapshotTransaction = 2
	snapshotHeader      = 18
	snapshotProducer    = 19
	snapshotBatch       = 24
	snapshotMore        = 12
)

var errSnapshot = errors.New("malformed producer snapshot")

// hasTransacted reports whether the producer has, or had, a transaction.
func (p *producer) hasTransacted() bool { return p.first >= 0 || p.coordinator >= 0 }

// encode writes a snapshot of the state before offset.
func (ps *producers) encode(offset int64) []byte {
	be := binary.BigEndian
	written, version := 0, uint16(snapshotPlain)
	for _, p := range ps.byID {
		if len(p.batches) > 0 || p.hasTransacted() {
			written++
		}
		if p.hasTransacted() {
			version = snapshotTransaction
		}
	}
	b := make([]byte, 0, snapshotHeader+written*(snapshotProducer+keptBatches*snapshotBatch+snapshotMore)+4)
	b = append(b, snapshotMagic...)
	b = be.AppendUint16(b, version)
	b = be.AppendUint64(b, uint64(offset))
	b = be.AppendUint32(b, uint32(written))
	for _, id := range slices.Sorted(maps.Keys(ps.byID)) {
		p := ps.byID[id]
		if len(p.batches) == 0 && !p.hasTransacted() {
			continue
		}
		b = be.AppendUint64(b, uint64(id))
		b = be.AppendUint16(b, uint16(p.epoch))
		b = be.AppendUint64(b, uint64(p.lastSeen))
		b = append(b, byte(len(p.batches)))
		for _, s := range p.batches {
			b = be.AppendUint32(b, uint32(s.first))
			b = be.AppendUint32(b, uint32(s.last))
			b = be.AppendUint64(b, uint64(s.lastOffset))
			b = be.AppendUint64(b, uint64(s.maxTimestamp))
		}
		if version == snapshotTransaction {
			b = be.AppendUint32(b, uint32(p.coordinator))
			b = be.AppendUint64(b, uint64(p.first))
		}
	}
	return be.AppendUint32(b, crc.Sum(b))
}

// decode replaces the state with the state in the snapshot b. It fails if the snapshot is not for the given offset.
func (ps *producers) decode(b []byte, offset int64) error {
	be := binary.BigEndian
	if len(b) < snapshotHeader+4 || string(b[:4]) != snapshotMagic {
		return errSnapshot
	}
	version := be.Uint16(b[4:])
	body, sum := b[:len(b)-4], be.Uint32(b[len(b)-4:])
	if version < snapshotPlain || version > snapshotTransaction || crc.Sum(body) != sum || int64(be.Uint64(b[6:])) != offset {
		return errSnapshot
	}
	count, d := be.Uint32(b[14:]), decoder{b: body[snapshotHeader:]}
	byID := map[int64]*producer{}
	for range count {
		id, p := decodeProducer(&d, version)
		if p == nil {
			return errSnapshot
		}
		byID[id] = p
	}
	if len(d.b) != 0 {
		return errSnapshot
	}
	ps.byID, ps.recent = byID, nil
	return nil
}

// decodeProducer reads one producer. p is nil if the entry is malformed.
func decodeProducer(d *decoder, version uint16) (id int64, p *producer) {
	be := binary.BigEndian
	head := d.skip(snapshotProducer)
	if d.bad {
		return 0, nil
	}
	p = newProducer(int16(be.Uint16(head[8:])), int64(be.Uint64(head[10:])))
	n := int(head[18])
	entries := d.skip(n * snapshotBatch)
	if version == snapshotTransaction {
		if more := d.skip(snapshotMore); !d.bad {
			p.coordinator, p.first = int32(be.Uint32(more)), int64(be.Uint64(more[4:]))
		}
	}
	if d.bad || n == 0 && !p.hasTransacted() || n > keptBatches {
		return 0, nil
	}
	p.batches = make([]batchEntry, n, keptBatches)
	for i := range p.batches {
		e := entries[i*snapshotBatch:]
		p.batches[i] = batchEntry{
			int32(be.Uint32(e)), int32(be.Uint32(e[4:])), int64(be.Uint64(e[8:])), int64(be.Uint64(e[16:])),
		}
	}
	return int64(be.Uint64(head)), p
}

// A decoder reads from b. After the first error, bad is set and reads return nil.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) skip(n int) []byte {
	if d.bad || n < 0 || n > len(d.b) {
		d.bad = true
		return nil
	}
	p := d.b[:n:n]
	d.b = d.b[n:]
	return p
}
