// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/nexmark"
)

// An outcome summarizes a side's output for one key: the number of records and a hash over them in order. For a folded
// workload or a NEXMark table, it covers only the last record.
type outcome struct {
	records int
	hash    uint64
}

// outcomes reads the output topic id to its end.
func (c *contender) outcomes(ctx context.Context, w workload, id string) (map[string]outcome, error) {
	ends, err := c.adm.ListEndOffsets(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("ask for the end of %s: %w", id, err)
	}
	all := map[string]outcome{}
	c.written = 0
	err = read(ctx, c.node.addr, ends, func(r *kgo.Record) {
		w.addResult(all, r)
		c.written++
	})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", id, err)
	}
	return all, nil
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
func (w workload) addResult(all map[string]outcome, r *kgo.Record) {
	table := w.folded
	if w.query != nil { // timestamps after a repartition topic depend on the order of arrival
		r, table = &kgo.Record{Key: r.Key, Value: r.Value}, w.query.Output != nexmark.Stream
		if table && r.Value == nil {
			delete(all, string(r.Key))
			return
		}
	}
	was := all[string(r.Key)]
	if table {
		was = outcome{}
	}
	if w.folded { // folded results have headers only in Kafka Streams
		r.Headers = nil
	}
	all[string(r.Key)] = outcome{was.records + 1, chainHash(was.hash, r)}
}

// expected computes the workload's expected output from its input. It supports the count, the tumbling count and the
// NEXMark queries, and returns nil for other topologies.
func expected(w workload) map[string]outcome {
	if w.query != nil {
		all := map[string]outcome{}
		w.query.Expected(w.input.events, func(key, value []byte) { w.addResult(all, &kgo.Record{Key: key, Value: value}) })
		return all
	}
	const size = 10_000 // window size in ms
	if w.topology != "count" && w.topology != "tumbling" {
		return nil
	}
	r := rand.New(rand.NewPCG(1, uint64(w.input.keys)))
	counts, all := map[string]uint64{}, map[string]outcome{}
	for i := range w.input.records {
		key, _, at := w.input.record(i, r)
		if w.topology == "tumbling" { // Kafka's encoding of a windowed key
			key = binary.BigEndian.AppendUint64(key, uint64(at-at%size))
		}
		counts[string(key)]++
		w.addResult(all, &kgo.Record{Key: key, Value: binary.BigEndian.AppendUint64(nil, counts[string(key)]), Timestamp: time.UnixMilli(at)})
	}
	return all
}

// chainHash extends the hash before with a record's timestamp, value and headers. Null and empty values hash
// differently.
func chainHash(before uint64, r *kgo.Record) uint64 {
	h := fnv.New64a()
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 128), before)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Timestamp.UnixMilli()))
	if r.Value == nil {
		b = append(b, 0)
	} else {
		b = append(append(b, 1), r.Value...)
	}
	for _, header := range r.Headers {
		b = append(append(b, header.Key...), header.Value...)
	}
	_, _ = h.Write(b) // never fails
	return h.Sum64()
}

// difference describes how two sides' outcomes differ. It returns "" if they are equal.
func difference(a, b map[string]outcome) string {
	wrong, example := 0, ""
	for key, x := range a {
		if y := b[key]; x != y {
			wrong++
			example = fmt.Sprintf("key %q: %d records against %d, or other ones", key, x.records, y.records)
		}
	}
	for key := range b {
		if _, ok := a[key]; !ok {
			wrong++
			example = fmt.Sprintf("key %q on one side alone", key)
		}
	}
	if wrong == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d keys differ, for instance %s", wrong, len(a), example)
}
