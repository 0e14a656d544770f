// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A digest summarizes a set of records, regardless of their order. An [outcome] per key would be too slow for ten
// million keys.
type digest struct {
	records int
	sum     uint64 // of the records' hashes
}

var digestSeed = maphash.MakeSeed()

func hashOf(key, value []byte, timestamp int64) uint64 {
	return maphash.Comparable(digestSeed, [3]uint64{maphash.Bytes(digestSeed, key), maphash.Bytes(digestSeed, value), uint64(timestamp)})
}

func (d *digest) add(key, value []byte, timestamp int64) {
	d.records++
	d.sum += hashOf(key, value, timestamp)
}

// check returns an error unless the topics hold exactly the records that want describes.
func (t *trial) check(ctx context.Context, want func() digest, topics ...string) error {
	ends, err := t.ends(ctx, topics...)
	if err != nil {
		return err
	}
	return t.compare(ctx, ends, want)
}

func (t *trial) ends(ctx context.Context, topics ...string) (ends kadm.ListedOffsets, err error) {
	err = t.withClient(func(c *kgo.Client) error {
		if ends, err = kadm.NewClient(c).ListEndOffsets(ctx, topics...); err != nil {
			return fmt.Errorf("ask for the end of %s: %w", topics[0], err)
		}
		return nil
	})
	return ends, err
}

// compare is like check, for known end offsets. It calls want concurrently with the read.
func (t *trial) compare(ctx context.Context, ends kadm.ListedOffsets, want func() digest) error {
	var got, wanted digest
	var wg sync.WaitGroup
	wg.Go(func() { wanted = want() })
	err := read(ctx, t.broker.listen, ends, func(r *kgo.Record) { got.add(r.Key, r.Value, r.Timestamp.UnixMilli()) })
	wg.Wait()
	if err != nil {
		return fmt.Errorf("read the results: %w", err)
	}
	if got != wanted {
		return fmt.Errorf("the %d records that were read differ from the %d that were expected", got.records, wanted.records)
	}
	return nil
}

// unchanged returns the digest of the input itself.
func unchanged(in input) (d digest) {
	for r := range in.all() {
		d.add(r.Key, r.Value, r.Time)
	}
	return d
}

// latest returns the digest of each key's last record plus the [rollRecord]. in.full must be set.
func latest(in input) digest {
	hashes := make([]uint64, in.keys)
	for r := range in.all() {
		hashes[keyIndex(r.Key)] = hashOf(r.Key, r.Value, r.Time)
	}
	d, last := digest{records: in.keys}, rollRecord()
	for _, h := range hashes {
		d.sum += h
	}
	d.add(last.Key, last.Value, last.Timestamp.UnixMilli())
	return d
}

// passed returns the digest of the output of the "pass" topology.
func passed(w workload) (d digest) {
	for r := range w.input.all() {
		if r.Value[0] != '0' {
			d.add(r.Key, r.Value[8:], r.Time)
		}
	}
	return d
}

// stepped returns the digest of the output of the "steps" topology: each operator adds one to the value's first byte.
func stepped(w workload) (d digest) {
	for r := range w.input.all() {
		d.add(r.Key, withNumber(nil, int64(r.Value[0])+int64(w.size)), r.Time)
	}
	return d
}

// moved returns the digest of the output of the "moving" topology.
func moved(w workload) (d digest) {
	times := make([][]int64, w.input.keys)
	for r := range w.input.all() {
		k := keyIndex(r.Key)
		times[k] = append(times[k], r.Time)
		if index := len(times[k]) - w.size; index >= 0 {
			d.add(withNumber(withNumber(r.Key, times[k][index]), int64(index)), withNumber(nil, int64(w.size)), r.Time)
		}
	}
	return d
}

// counts returns the digest of every update of a count, in windows if the workload has a size.
func counts(w workload) digest {
	updates, _ := count(w)
	return updates
}

// finalCounts returns the digest of the last update of each window that has closed.
func finalCounts(w workload) digest {
	_, closed := count(w)
	return closed
}

func count(w workload) (updates, closed digest) {
	type row struct {
		count int64
		hash  uint64 // of its last update
	}
	rows := make([]row, w.input.keys)
	var open digest
	var start int64 // of the open windows
	for r := range w.input.all() {
		row, key := &rows[keyIndex(r.Key)], r.Key
		if size := int64(w.size); size > 0 {
			if r.Time >= start+size {
				closed, open = digest{closed.records + open.records, closed.sum + open.sum}, digest{}
				start = r.Time - r.Time%size
				clear(rows)
			}
			key = withNumber(key, start) // Kafka's encoding of a windowed key
		}
		if row.count++; row.count == 1 {
			open.records++
		}
		hash := hashOf(key, withNumber(nil, row.count), r.Time)
		open.sum += hash - row.hash
		row.hash, updates = hash, digest{updates.records + 1, updates.sum + hash}
	}
	return updates, closed
}

func withNumber(b []byte, n int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(n)) }

// keyIndex returns the number in a key of an input.
func keyIndex(key []byte) (n int) {
	for _, digit := range key[1:] {
		n = 10*n + int(digit-'0')
	}
	return n
}
