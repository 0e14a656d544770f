// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"unsafe"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/prefetch"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

// journalRows are the encoded rows that a join's store has added since the last commit began (see [journal]). Each row
// is its key, an int64 timestamp and its value. The rows are stored in pooled blocks, so that adding one never copies
// earlier ones. At each commit, the blocks return to the pool.
type journalRows struct {
	recs   []journalRec
	blocks []*[]byte // the length of each block covers just its rows
	free   []byte    // the unused rest of the last block, as a slice of length 0
	held   int       // capacity of the blocks
	recent int       // size of the last row added, even if that was before a commit
}

// A journalRec is the position of a row.
type journalRec struct {
	block, off uint32
	klen, vlen uint32
}

func (r journalRec) size() int { return int(r.klen) + stampLen + int(r.vlen) }

const (
	journalAhead = 512       // bytes after the last row that are prefetched
	journalRoom  = 1 << 10   // minimum free bytes in the last block before a Put
	journalBlock = 128 << 10 // usual bytes of a block; less in a short journal, and more for long rows
)

// available returns an empty slice in which to encode the next row. Its capacity suffices for a row like the last one.
func (j *journalRows) available() []byte {
	if need := max(j.recent+j.recent/4, journalRoom); cap(j.free) < need {
		j.addBlock(need)
	}
	return j.free
}

func (j *journalRows) addBlock(need int) {
	block := bufpool.Take(max(min(j.held, journalBlock), min(4*need, bufpool.Most), need))
	j.blocks, j.free, j.held = append(j.blocks, block), *block, j.held+cap(*block)
}

// add adds a row. The caller has encoded it by appending to the result of [journalRows.available]. If that append has
// reallocated, add copies the row into a block. It needs unsafe to compare the addresses of possibly empty slices.
func (j *journalRows) add(row []byte, klen int) {
	if unsafe.SliceData(row) != unsafe.SliceData(j.free) {
		if cap(j.free) < len(row) {
			j.addBlock(len(row))
		}
		row = append(j.free, row...)
	}
	last := len(j.blocks) - 1
	block := j.blocks[last]
	j.recs = append(j.recs, journalRec{uint32(last), uint32(len(*block)), uint32(klen), uint32(len(row) - klen - stampLen)})
	*block = (*block)[:len(*block)+len(row)]
	j.free, j.recent = j.free[len(row):len(row)], len(row)
	if end := journalAhead + len(row); end <= cap(j.free) {
		prefetch.Text(j.free[journalAhead:end])
	}
}

func (j *journalRows) row(i int) []byte {
	r := j.recs[i]
	return (*j.blocks[r.block])[r.off:][:r.size():r.size()]
}

func (j *journalRows) key(i int) []byte {
	n := j.recs[i].klen
	return j.row(i)[:n:n]
}

func (j *journalRows) stamp(i int) int64 {
	return int64(binary.BigEndian.Uint64(j.row(i)[j.recs[i].klen:]))
}

// appendTo appends row i to a write buffer's records.
func (j *journalRows) appendTo(l *records, i int) {
	l.recs = append(l.recs, bufferRec{off: len(l.data), klen: j.recs[i].klen, vlen: int32(j.recs[i].vlen)})
	l.data = append(l.data, j.row(i)...)
}

// appendAllTo appends all rows to a write buffer's records. It copies the records' existing data to new memory.
func (j *journalRows) appendAllTo(l *records) {
	off := len(l.data)
	for _, r := range j.recs {
		l.recs = append(l.recs, bufferRec{off: off, klen: r.klen, vlen: int32(r.vlen)})
		off += r.size()
	}
	parts := append(make([][]byte, 0, 1+len(j.blocks)), l.data)
	for _, block := range j.blocks {
		parts = append(parts, *block)
	}
	l.data = bytes.Join(parts, nil) // unlike make, this does not clear the memory first
}

// reset removes all rows, and returns their blocks to the pool.
func (j *journalRows) reset() {
	for _, block := range j.blocks {
		if invariant.Enabled { // so that a test notices a use after free
			clear(*block)
		}
		bufpool.Give(block)
	}
	clear(j.blocks)
	j.recs, j.blocks, j.free, j.held = j.recs[:0], j.blocks[:0], nil, 0
}
