// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/nexmark"
)

// An outcome summarizes a side's output for one key: the number of records and a hash of their values in order. For a
// table, it covers only the last record.
type outcome struct {
	records int
	hash    uint64
	open    bool // in an expected outcome: the key's window need not have closed, so the output may lack the key
}

// check compares the output topic id with want, and returns its number of records.
func (c *contender) check(ctx context.Context, w workload, id string, want map[string]outcome) (written int, err error) {
	ends, err := c.adm.ListEndOffsets(ctx, id)
	if err != nil {
		return 0, fmt.Errorf("list the end of %s: %w", id, err)
	}
	got := map[string]outcome{}
	err = read(ctx, c.node.Addr, ends, func(r *kgo.Record) {
		w.addResult(got, r.Key, r.Value)
		written++
	})
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", id, err)
	}
	return written, difference(got, want)
}

// read calls each for every committed record of the topics, from their start to the given end offsets.
func read(ctx context.Context, brokers string, ends kadm.ListedOffsets, each func(*kgo.Record)) error {
	if err := ends.Error(); err != nil {
		return err
	}
	type partition struct {
		topic string
		index int32
	}
	left := map[partition]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			left[partition{end.Topic, end.Partition}] = end.Offset
		}
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(slices.Collect(maps.Keys(ends))...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) // the last record may be a transaction marker
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for _, r := range p.Records {
				if !r.Attrs.IsControl() {
					each(r)
				}
			}
			if at, n := (partition{p.Topic, p.Partition}), len(p.Records); n > 0 && p.Records[n-1].Offset >= left[at]-1 {
				delete(left, at)
			}
		})
	}
	return nil
}

// addResult adds an output record to the outcome of its key.
func (w workload) addResult(all map[string]outcome, key, value []byte) {
	was := all[string(key)]
	if w.query.Output != nexmark.Stream {
		if was = (outcome{}); value == nil {
			delete(all, string(key))
			return
		}
	}
	h := fnv.New64a()
	_, _ = h.Write(append(binary.BigEndian.AppendUint64(nil, was.hash), value...)) // never fails
	all[string(key)] = outcome{records: was.records + 1, hash: h.Sum64()}
}

// expected computes a query's outcomes naively.
func expected(w workload) map[string]outcome {
	all := map[string]outcome{}
	w.query.Expected(w.input.events, func(key, value []byte) { w.addResult(all, key, value) })
	for key := range w.query.Open(w.input.events) {
		x := all[key]
		x.open = true
		all[key] = x
	}
	return all
}

// difference returns an error that describes how the outcomes differ, or nil if they are equal.
func difference(got, want map[string]outcome) error {
	wrong, example := 0, ""
	for key, x := range want {
		if y, ok := got[key]; (ok || !x.open) && (x.records != y.records || x.hash != y.hash) {
			wrong++
			example = fmt.Sprintf("key %x has other values (%d records, want %d)", key, y.records, x.records)
		}
	}
	for key := range got {
		if _, ok := want[key]; !ok {
			wrong++
			example = fmt.Sprintf("key %x is not expected", key)
		}
	}
	if wrong == 0 {
		return nil
	}
	return fmt.Errorf("the output is wrong for %d of %d keys; for example, %s", wrong, len(want), example)
}
