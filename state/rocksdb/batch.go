// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"encoding/binary"
	"sync"

	"github.com/linxGnu/grocksdb"
)

// The type codes of the entries in a write batch, in the variants with a column family (ValueType in dbformat.h).
const (
	entryDelete      = 0x04
	entryPut         = 0x05
	entryDeleteRange = 0x0e
)

// batchHead is the size of a write batch's header: a uint64 sequence number and a uint32 count of entries, both
// little-endian. RocksDB assigns the sequence number when it writes the batch.
const batchHead = 8 + 4

// A batch is a write batch for one column family, in RocksDB's in-memory format. After the header, each entry is
//
//	kind | family | key length | key | value length | value
//
// with numbers as varints. A deletion has no value, and a range deletion has the end of the range as its value.
// Building the batch in Go costs one cgo call per batch instead of one per entry.
type batch struct {
	family uint32
	space  byte // precedes the keys of the next entries
	n      uint32
	data   []byte
}

// maxSpare is the maximum capacity of a batch that is kept for reuse.
const maxSpare = 8 << 20

// batches keeps the memory of batches for the next ones.
var batches = sync.Pool{New: func() any { return new(batch) }}

func newBatch(family uint32) *batch {
	b := batches.Get().(*batch)
	b.family, b.space, b.n, b.data = family, dataKey, 0, append(b.data[:0], make([]byte, batchHead)...)
	return b
}

// release returns the batch to the pool.
func (b *batch) release() {
	if cap(b.data) <= maxSpare {
		batches.Put(b)
	}
}

// entry begins an entry with its key.
func (b *batch) entry(kind byte, key []byte) {
	b.n++
	b.data = binary.AppendUvarint(append(b.data, kind), uint64(b.family))
	b.bytes(b.space, key)
}

// bytes appends a key with its one-byte kind prefix.
func (b *batch) bytes(kind byte, key []byte) {
	b.data = append(binary.AppendUvarint(b.data, uint64(len(key)+1)), kind)
	b.data = append(b.data, key...)
}

func (b *batch) delete(key []byte) { b.entry(entryDelete, key) }

func (b *batch) put(key, value []byte) {
	b.entry(entryPut, key)
	b.value(value)
}

func (b *batch) deleteRange(lower, upper []byte) {
	b.entry(entryDeleteRange, lower)
	b.bytes(b.space, upper)
}

// header appends the entry that sets the store's header.
func (b *batch) header(value []byte) {
	b.n++
	b.data = binary.AppendUvarint(append(b.data, entryPut), uint64(b.family))
	b.data = append(b.data, 1, headerKey)
	b.value(value)
}

func (b *batch) value(value []byte) {
	b.data = append(binary.AppendUvarint(b.data, uint64(len(value))), value...)
}

// native copies the batch into the library. The caller destroys the result.
func (b *batch) native() *grocksdb.WriteBatch {
	binary.LittleEndian.PutUint32(b.data[8:], b.n)
	return grocksdb.WriteBatchFrom(b.data)
}
