// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/sys/extsort"
)

// recordBytes is the size of the largest record that fits a broker's default limit.
const recordBytes = 1_040_000

// A load is the records of one topic on their way from its files to the broker.
type load struct {
	clock
	topic       string
	table       bool // the records are the rows of a table
	partitions  int32
	keySuffix   int
	partitioner partitioning.Partitioner
	rows        int64
}

// Load creates the bound topics, and fills the input topics. It reads all files before it writes the first record.
func (j *Job) Load(ctx context.Context, env Env) (err error) {
	sorter := extsort.New(env.Dir, sortMemory)
	defer func() { err = errors.Join(err, sorter.Close()) }()
	defer env.Status.Clear()
	var loads []*load
	for _, in := range j.inputs {
		i := slices.IndexFunc(loads, func(l *load) bool { return l.topic == in.Topic })
		if i < 0 {
			i, loads = len(loads), append(loads, j.newLoad(in, env.Partitions))
		}
		if err := loads[i].read(ctx, env, in, uint32(i), sorter); err != nil {
			return err
		}
	}
	client, err := kgo.NewClient(append(slices.Clone(env.Client), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedBytes(16<<20), kgo.ProducerBatchMaxBytes(1<<20), kgo.RecordRetries(3))...)
	if err != nil {
		return err
	}
	defer client.Close()
	topics := map[string]int32{}
	for _, out := range j.outputs {
		topics[out.Topic] = env.Partitions
	}
	for _, l := range loads {
		j.timed, topics[l.topic] = j.timed || l.timed, l.partitions
	}
	for topic, partitions := range topics {
		if err := create(ctx, client, topic, partitions); err != nil {
			return err
		}
	}
	return produce(ctx, env, client, loads, sorter)
}

func (j *Job) newLoad(in *input, partitions int32) *load {
	l := &load{topic: in.Topic, partitions: partitions, keySuffix: in.source.KeySuffix, partitioner: in.source.Partitioner}
	if in.source.Log {
		l.partitions = 1
	}
	l.needs, l.table = uses(j.graph, sourcesOf(j.graph, in.Topic))
	for _, n := range j.graph.Nodes { // a topic without a declaration may be joined with one that has one
		l.partitioner = cmp.Or(l.partitioner, n.Partitioner)
	}
	return l
}

// read adds the records of an input to the sorter, which orders them by the index of their load and by event time.
func (l *load) read(ctx context.Context, env Env, in *input, index uint32, sorter *extsort.Sorter) error {
	var order, entry []byte
	before := l.rows
	for _, name := range in.files {
		l.nextFile()
		err := in.read(ctx, name, env.Log, func(r record) error {
			at, err := l.admit(in, &r)
			if err != nil {
				return err
			}
			if l.rows++; l.rows%4096 == 0 {
				env.Status.Show("reading %s: %d rows", l.topic, l.rows)
			}
			order = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(order[:0], index), uint64(max(at, 0)))
			entry = r.append(entry[:0])
			return sorter.Add(order, entry)
		})
		if err != nil {
			return err
		}
	}
	env.Status.Clear()
	env.Log.Info("read an input", "topic", in.Topic, "path", in.Path, "files", len(in.files), "rows", l.rows-before)
	return nil
}

// admit checks that the program can read a record, and returns the time by which the record is sorted.
func (l *load) admit(in *input, r *record) (int64, error) {
	if size := len(r.key) + len(r.value); size > recordBytes {
		return 0, fmt.Errorf("its record has %d bytes, and the limit is %d", size, recordBytes)
	}
	at, err := l.timeOf(in, r)
	if in.Order == "file" || in.source.Log {
		at = 0
	}
	return at, err
}

// append appends r in the format of a sorter's entry.
func (r record) append(dst []byte) []byte {
	dst = binary.AppendVarint(dst, r.timestamp)
	for _, part := range [][]byte{r.key, r.value} {
		if part == nil {
			dst = append(dst, 0)
		} else {
			dst = append(binary.AppendUvarint(dst, uint64(len(part)+1)), part...)
		}
	}
	return dst
}

// recordOf undoes [record.append]. The result aliases the entry.
func recordOf(entry []byte) (r record) {
	var n int
	r.timestamp, n = binary.Varint(entry)
	for _, part := range []*[]byte{&r.key, &r.value} {
		entry = entry[n:]
		size, header := binary.Uvarint(entry)
		if n = header; size > 0 {
			n += int(size - 1)
			*part = entry[header:n:n]
		}
	}
	return r
}

// create creates a topic that is not compacted, so that no record vanishes while the run lasts.
func create(ctx context.Context, client *kgo.Client, topic string, partitions int32) error {
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, -1, map[string]*string{"retention.ms": new("-1")}, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// produce writes the sorted records. Rows without a time get one that keeps the order of a live run: the rows of tables
// come before everything, and those of streams after everything, one in each millisecond.
func produce(ctx context.Context, env Env, client *kgo.Client, loads []*load, sorter *extsort.Sorter) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var now, sent, total int64
	for _, l := range loads {
		now, total = max(now, l.latest), total+l.rows
	}
	done := func(r *kgo.Record, err error) {
		if err != nil {
			fail(fmt.Errorf("load topic %s: %w", r.Topic, err))
		}
	}
	err := sorter.Each(func(order, entry []byte) error {
		l, r := loads[binary.BigEndian.Uint32(order)], recordOf(slices.Clone(entry))
		if r.timestamp == noTime {
			if r.timestamp = 0; !l.table && !l.timed {
				now++
				r.timestamp = now
			}
		}
		if sent++; sent%4096 == 0 {
			env.Status.Show("loading: %d of %d rows", sent, total)
		}
		client.Produce(ctx, &kgo.Record{
			Topic: l.topic, Partition: l.partition(r), Key: r.key, Value: r.value, Timestamp: time.UnixMilli(r.timestamp),
		}, done)
		return ctx.Err()
	})
	if err == nil {
		err = client.Flush(ctx)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// partition returns a record's partition. Records without a key share a partition if they have the same time, so that
// they keep their order.
func (l *load) partition(r record) int32 {
	if r.key == nil {
		return partitioning.Murmur2.Partition(binary.BigEndian.AppendUint64(nil, uint64(r.timestamp)), l.partitions)
	}
	return l.partitioner.Partition(r.key[:max(0, len(r.key)-l.keySuffix)], l.partitions)
}
