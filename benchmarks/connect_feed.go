// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

const (
	linesTopic = "lines"
	// sourceBatchBytes is the default of Java's producer, before compression.
	sourceBatchBytes = 16 << 10
)

// A copyLoad is the records of one round.
type copyLoad struct {
	topic      string // linesTopic means that the records are lines of a file
	size       int
	lz4        bool
	partitions int32
	records    int
}

func (l copyLoad) String() string {
	switch {
	case l.topic == linesTopic:
		return fmt.Sprintf("lines of %d B", l.size)
	case l.lz4:
		return fmt.Sprintf("%d B, lz4", l.size)
	}
	return fmt.Sprintf("%d B", l.size)
}

func copyLoads(part string, scale float64) []copyLoad {
	n := func(records float64) int { return max(int(records*scale), 100) }
	if part == filePart {
		return []copyLoad{{topic: linesTopic, size: 100, partitions: 1, records: n(2e6)}}
	}
	return []copyLoad{
		{topic: "small", size: 100, partitions: 6, records: n(1e6)},
		{topic: "packed", size: 100, lz4: true, partitions: 6, records: n(1e6)},
		{topic: "large", size: 1024, partitions: 6, records: n(2e5)},
	}
}

// A copyFeed gives a copier the records of a load and checks the copy. Record n goes to partition n modulo the
// partition count.
type copyFeed struct {
	load           copyLoad
	file, copy     string
	source, target *kgo.Client
	words          []byte
	fed, arrived   int
	codec          uint8 // highest compression codec id seen in the copy
	next           []int // number of the next expected record, by partition
}

func openFeed(ctx context.Context, s *copierSetup, l copyLoad) (_ *copyFeed, err error) {
	f := &copyFeed{load: l, file: s.file, copy: s.copier.prefix + l.topic, words: words()}
	for p := range int(l.partitions) {
		f.next = append(f.next, p)
	}
	codec, first := kgo.NoCompression(), s.from
	if l.lz4 {
		codec = kgo.Lz4Compression()
	}
	if l.topic == linesTopic {
		first = s.to
	}
	f.source, err = kgo.NewClient(kgo.SeedBrokers(first), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(sourceBatchBytes))
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	f.target, err = kgo.NewClient(kgo.SeedBrokers(s.to), kgo.ConsumeTopics(f.copy), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		f.source.Close()
		return nil, fmt.Errorf("open a client: %w", err)
	}
	// Short segments let the disk be freed after each round.
	if _, err := kadm.NewClient(f.source).CreateTopic(ctx, l.partitions, 1, map[string]*string{"segment.bytes": new("16777216")}, l.topic); err != nil {
		f.close()
		return nil, fmt.Errorf("create topic %s: %w", l.topic, err)
	}
	return f, nil
}

func (f *copyFeed) close() {
	f.source.Close()
	f.target.Close()
}

// words returns text that lz4 compresses to about two thirds.
func words() (text []byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for len(text) < 1<<20 {
		text = append(strconv.AppendUint(text, uint64(r.IntN(500)+1)*0x9e3779b97f4a7c15>>20, 36), ' ')
	}
	return text
}

func (f *copyFeed) appendValue(dst []byte, n int) []byte {
	dst = strconv.AppendInt(dst, 1e11+int64(n), 10)
	at := n * 7919 % (len(f.words) - f.load.size)
	return append(dst, f.words[at:at+f.load.size-12]...)
}

// A copyRound is the cost of copying one round's records.
type copyRound struct {
	records        int
	cpu, compilers time.Duration // cpu excludes the JIT compilers
	took           time.Duration
	memory         int64
	codec          uint8 // of the copy
}

func (x copyRound) perRecord() float64 { return rig.PerRecord(x.cpu, x.records) }

// round adds records to the source while the copier's process is suspended, then measures the copier until all have
// arrived. Meanwhile it shrinks a [rig.Ballast] as large as the copy, because the copier's socket buffers come from the
// same free memory as the broker's page cache.
func (f *copyFeed) round(ctx context.Context, pid, records int) (_ copyRound, err error) {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	resume, err := rig.Suspend(pid)
	if err != nil {
		return copyRound{}, err
	}
	var held *rig.Ballast
	if err = f.add(ctx, records); err == nil {
		held, err = rig.NewBallast(f.file+"-ballast", records*(f.load.size+recordOverhead))
	}
	if err == nil {
		defer func() { err = errors.Join(err, held.Remove()) }()
		err = held.Shrink(1 - ballastLead)
	}
	before, measured := rig.Used(pid)
	begin := time.Now()
	if err := errors.Join(err, measured, resume()); err != nil {
		return copyRound{}, err
	}
	if err := f.check(ctx, func() error { return held.Shrink(float64(f.fed-f.arrived)/float64(records) - ballastLead) }); err != nil {
		return copyRound{}, err
	}
	took := time.Since(begin)
	after, err := rig.Used(pid)
	if err != nil {
		return copyRound{}, err
	}
	return copyRound{records, after.CPU - before.CPU, after.Compilers - before.Compilers, took, after.Now, f.codec}, f.free(ctx)
}

func (f *copyFeed) add(ctx context.Context, records int) error {
	first := f.fed
	f.fed += records
	if f.load.topic == linesTopic {
		file, err := os.OpenFile(f.file, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		w := bufio.NewWriterSize(file, 1<<20)
		for n := first; n < f.fed; n++ {
			_, _ = w.Write(append(f.appendValue(w.AvailableBuffer(), n), '\n')) // Flush returns the error
		}
		return errors.Join(w.Flush(), file.Close())
	}
	outcome := kgo.AbortingFirstErrPromise(f.source)
	for n := first; n < f.fed; n++ {
		value := f.appendValue(make([]byte, 0, f.load.size), n)
		f.source.Produce(ctx, &kgo.Record{Topic: f.load.topic, Partition: int32(n) % f.load.partitions, Value: value}, outcome.Promise())
	}
	if err := f.source.Flush(ctx); err != nil { // canceling ctx does not end a batch in flight
		return err
	}
	return outcome.Err()
}

// check reads the copy until it has all records, each once and in order. It calls progress after each poll.
func (f *copyFeed) check(ctx context.Context, progress func() error) (err error) {
	var want []byte
	for f.arrived < f.fed && err == nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d records have arrived: %w", f.arrived, f.fed, context.Cause(ctx))
		}
		f.target.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if want = f.appendValue(want[:0], f.next[r.Partition]); err == nil && !bytes.Equal(r.Value, want) {
				err = fmt.Errorf("%s-%d has %.20q at offset %d, want %.20q", r.Topic, r.Partition, r.Value, r.Offset, want)
			}
			f.next[r.Partition] += len(f.next)
			f.arrived, f.codec = f.arrived+1, max(f.codec, r.Attrs.CompressionType())
		})
		err = errors.Join(err, progress())
	}
	return err
}

// free deletes the records that have been checked.
func (f *copyFeed) free(ctx context.Context) error {
	for client, topic := range map[*kgo.Client]string{f.source: f.load.topic, f.target: f.copy} {
		admin := kadm.NewClient(client)
		ends, err := admin.ListCommittedOffsets(ctx, topic)
		if err == nil {
			_, err = admin.DeleteRecords(ctx, ends.Offsets())
		}
		if err != nil {
			return fmt.Errorf("delete the records of %s: %w", topic, err)
		}
	}
	return nil
}
