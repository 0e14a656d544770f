// SPDX-License-Identifier: Apache-2.0

package sst

import (
	"crypto/rand"
	"encoding/binary"
	"maps"
	"math"
	"slices"
)

// A handle is the place of a part in the file, without the 5 bytes that follow each part.
type handle struct{ offset, size int }

func (h handle) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(h.offset)), uint64(h.size))
}

// appendLengths begins an entry of a block: the bytes that its key shares with the one before, the others, and those of its value.
func appendLengths(dst []byte, shared, rest, value int) []byte {
	if shared|rest|value < 0x80 {
		return append(dst, byte(shared), byte(rest), byte(value))
	}
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(shared)), uint64(rest)), uint64(value))
}

// appendWhole appends an entry that shares nothing.
func appendWhole(dst, key, value []byte) []byte {
	return append(append(appendLengths(dst, 0, len(key), len(value)), key...), value...)
}

// appendRestarts ends a block with the offsets of the entries that a search may begin at.
func appendRestarts(dst []byte, offsets []uint32) []byte {
	for _, offset := range offsets {
		dst = binary.LittleEndian.AppendUint32(dst, offset)
	}
	return binary.LittleEndian.AppendUint32(dst, uint32(len(offsets)))
}

// listOf returns a block of named values.
func listOf(values map[string][]byte) (list []byte) {
	var starts []uint32
	for _, name := range slices.Sorted(maps.Keys(values)) {
		starts = append(starts, uint32(len(list)))
		list = appendWhole(list, []byte(name), values[name])
	}
	return appendRestarts(list, starts)
}

// propertiesName and filterName are in the list of a table's parts.
const propertiesName = "rocksdb.properties"

func (f Format) filterName() string {
	if f.PieceBytes > 0 {
		return "partitionedfilter.rocksdb.BuiltinBloomFilter"
	}
	return "fullfilter.rocksdb.BuiltinBloomFilter"
}

// properties returns the block that tells RocksDB how to read the table, and what is in it.
func (f Format) properties(c counts, filter, index handle) []byte {
	number := func(n int) []byte { return binary.AppendUvarint(nil, uint64(n)) }
	const sessionLen, oneLevel, twoLevels = 20, 0, 2
	compression, indexType := "NoCompression", uint32(oneLevel)
	if f.Compressed {
		compression = "LZ4"
	}
	if f.PieceBytes > 0 {
		indexType = twoLevels
	}
	return listOf(map[string][]byte{
		"rocksdb.comparator":                            []byte("leveldb.BytewiseComparator"),
		"rocksdb.compression":                           []byte(compression),
		"rocksdb.filter.policy":                         []byte("bloomfilter"),
		"rocksdb.block.based.table.index.type":          binary.LittleEndian.AppendUint32(nil, indexType),
		"rocksdb.block.based.table.whole.key.filtering": []byte("1"),
		"rocksdb.block.based.table.prefix.filtering":    []byte("0"),
		"rocksdb.index.key.is.user.key":                 number(1),
		"rocksdb.column.family.id":                      number(math.MaxInt32), // any
		"rocksdb.external_sst_file.version":             binary.LittleEndian.AppendUint32(nil, 2),
		"rocksdb.external_sst_file.global_seqno":        make([]byte, 8),

		// These three tell the table's blocks from all others in a cache.
		"rocksdb.creating.db.identity":      []byte("millrace"),
		"rocksdb.creating.session.identity": []byte(rand.Text()[:sessionLen]),
		"rocksdb.original.file.number":      number(1),

		"rocksdb.num.entries":        number(c.rows),
		"rocksdb.num.filter_entries": number(c.rows),
		"rocksdb.deleted.keys":       number(c.deletions),
		"rocksdb.raw.key.size":       number(c.keyBytes),
		"rocksdb.raw.value.size":     number(c.valueBytes),
		"rocksdb.num.data.blocks":    number(c.blocks),
		"rocksdb.data.size":          number(filter.offset),
		"rocksdb.tail.start.offset":  number(filter.offset),
		"rocksdb.filter.size":        number(filter.size),
		"rocksdb.index.size":         number(index.size),
	})
}

// appendFooter appends the last 53 bytes of a table.
func appendFooter(dst []byte, parts, index handle) []byte {
	const (
		checksumXXH64 = 3
		handlesBytes  = 40
		version       = 5
		magic         = 0x88e241b785f4cff7
	)
	handles := make([]byte, handlesBytes)
	index.append(parts.append(handles[:0]))
	dst = binary.LittleEndian.AppendUint32(append(append(dst, checksumXXH64), handles...), version)
	return binary.LittleEndian.AppendUint64(dst, magic)
}
