// SPDX-License-Identifier: Apache-2.0

package decompress_test

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/decompress"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// consumerOf returns a consumer of a topic with two partitions, each with batches of one record of these sizes.
func consumerOf(t *testing.T, option kgo.Opt, sizes ...int) *decompress.Consumer {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(func() { b.Close() })
	open := func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(append([]kgo.Opt{option}, more...), kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial), kgo.DisableClientMetrics())...)
	}
	writer, err := open(kgo.ProducerBatchMaxBytes(64<<20), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	check(t, err)
	defer writer.Close()
	_, err = kadm.NewClient(writer).CreateTopic(t.Context(), 2, 1, nil, "t")
	check(t, err)
	zeros := make([]byte, slices.Max(sizes))
	for partition := range int32(2) {
		for _, size := range sizes {
			check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Value: zeros[:size]}).FirstErr())
		}
	}
	c, err := decompress.Open(open, kgo.ConsumeTopics("t"), kgo.FetchMaxPartitionBytes(16<<20))
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestEachRecordComesOnceInPollsOfBoundedSize(t *testing.T) {
	for _, most := range []int{0, 7} {
		synctest.Test(t, func(t *testing.T) {
			const size, each = 8 << 20, 18
			c := consumerOf(t, kgo.RetryBackoffFn(func(int) time.Duration { return time.Hour }), slices.Repeat([]int{size}, each)...)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // a postponed batch does not wait for the backoff
			defer cancel()
			for next := [2]int64{}; next != [2]int64{each, each}; {
				fetches := c.PollRecords(ctx, most)
				check(t, fetches.Err())
				if n := fetches.NumRecords(); n*size > decompress.FetchBytes {
					t.Errorf("a poll has %d MiB", n*size>>20)
				}
				for r := range fetches.RecordsAll() {
					if r.Offset != next[r.Partition] {
						t.Fatalf("partition %d: offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
					}
					next[r.Partition]++
				}
			}
		})
	}
}

func TestABatchAboveTheClientsLimitIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := consumerOf(t, kgo.MaxDecompressBatchBytes(1<<20), 1<<10, 2<<20).PollFetches(t.Context()).Err()
		const want = "the batch at offset 1 decompresses to more than the limit of 1 MiB; the next is at offset 2"
		if !errors.Is(err, kgo.ErrMaxDecompress) || err.Error() != want {
			t.Errorf("error %v, want %s", err, want)
		}
	})
}

func TestFetchesThatAreNeverPolledDoNotBlockTheClient(t *testing.T) {
	like, err := kgo.NewClient(kgo.DisableClientMetrics())
	check(t, err)
	like.Close()
	b := decompress.NewBacklog(like)
	b.OnFetchBatchRead(kgo.BrokerMetadata{}, "revoked", 0, kgo.FetchBatchMetrics{CompressionType: 1, UncompressedBytes: decompress.FetchBytes})
	_, err = b.Decompress(nil, kgo.CodecNone)
	if !errors.Is(err, decompress.ErrPostponed) {
		t.Fatalf("with a full backlog: error %v", err)
	}
	check(t, b.Polled(kgo.NewErrFetch(err)).Err())
	_, err = b.Decompress(nil, kgo.CodecNone)
	check(t, err)
}

func TestGzipThatStatesMoreThanTheLimitIsNotDecompressed(t *testing.T) {
	src := binary.LittleEndian.AppendUint32(make([]byte, 300<<10), decompress.BatchBytes+1)
	if _, err := decompress.New().Decompress(src, kgo.CodecGzip); !errors.Is(err, kgo.ErrMaxDecompress) {
		t.Errorf("error %v", err)
	}
}
