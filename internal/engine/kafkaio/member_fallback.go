// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/plan"
)

// recordConsumer is the consumer of the fallback path, in which franz-go fetches and decodes the records. Normally this
// package does both itself; the package comment says when it falls back.
type recordConsumer struct {
	size         *fetchSize
	onOutOfRange func(ctx context.Context, p Partition, at Position) (Position, error) // chooses a new position for an offset that is out of range
	log          *slog.Logger
	client       *kgo.Client
	backlog      *decompress.Backlog

	mu   sync.Mutex
	next map[Partition]Position // read positions; franz-go reports none before the first record or commit
}

func (r *recordConsumer) setNext(p Partition, at Position) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next[p] = at
}

func (r *recordConsumer) options() []kgo.Opt {
	return append(r.backlog.Options(),
		kgo.WithHooks(r.size),
		kgo.BlockRebalanceOnPoll(), // polled records are delivered before partitions are revoked
	)
}

func (r *recordConsumer) use(client *kgo.Client) {
	r.client = client
	r.size.use(client)
}

// begin returns the start offsets of new partitions for the client.
func (r *recordConsumer) begin(at map[Partition]Position) map[string]map[int32]kgo.Offset {
	offsets := map[string]map[int32]kgo.Offset{}
	for p, pos := range at {
		if offsets[p.Topic] == nil {
			offsets[p.Topic] = map[int32]kgo.Offset{}
		}
		offsets[p.Topic][p.Num] = kgo.NewOffset().At(pos.Offset).WithEpoch(pos.Epoch)
		r.setNext(p, pos)
	}
	return offsets
}

func (r *recordConsumer) assigned(client *kgo.Client, parts []Partition, handler func()) {
	client.PauseFetchPartitions(numbers(parts))
	handler()
}

func (r *recordConsumer) gone(_ []Partition, handler func()) { handler() }

func (r *recordConsumer) poll(ctx context.Context) ([]Batch, error) {
	fetches := r.backlog.Polled(r.client.PollFetches(ctx))
	if fetches.IsClientClosed() {
		return nil, ErrClosed
	}
	var batches []Batch
	var errs []error
	for _, f := range fetches {
		for i := range f.Topics {
			t := &f.Topics[i]
			for j := range t.Partitions {
				p := &t.Partitions[j]
				if n := len(p.Records); n > 0 {
					b := batchOf(t.Topic, p)
					r.setNext(b.Partition, Position{Offset: b.Next, Epoch: b.Records[n-1].Epoch})
					batches = append(batches, b)
				}
				if p.Err != nil {
					errs = append(errs, r.failed(ctx, Partition{Topic: t.Topic, Num: p.Partition}, p.Err))
				}
			}
		}
	}
	return batches, errors.Join(errs...)
}

// failed recovers from a partition's error, or returns the error that stops the partition. It must be called where Seek
// is allowed.
func (r *recordConsumer) failed(ctx context.Context, p Partition, err error) error {
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		warnTruncated(r.log, p, loss.ConsumedTo, loss.ResetTo)
		r.setNext(p, Position{Offset: loss.ResetTo, Epoch: -1})
		return nil
	}
	if !errors.Is(err, kerr.OffsetOutOfRange) {
		return fetchError(ctx, p, err)
	}
	r.mu.Lock()
	was := r.next[p]
	r.mu.Unlock()
	to, err := r.onOutOfRange(ctx, p, was)
	if err != nil {
		return fmt.Errorf("fetch %s: %w", p, clientconfig.Needs("READ", err))
	}
	r.seek(map[Partition]int64{p: to.Offset})
	return nil
}

func (r *recordConsumer) delivered() { r.client.AllowRebalance() }

func (r *recordConsumer) pause(parts []Partition) { r.client.PauseFetchPartitions(numbers(parts)) }

func (r *recordConsumer) resume(parts []Partition) { r.client.ResumeFetchPartitions(numbers(parts)) }

func (r *recordConsumer) seek(to map[Partition]int64) {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for p, offset := range to {
		if offsets[p.Topic] == nil {
			offsets[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[p.Topic][p.Num] = kgo.EpochOffset{Epoch: -1, Offset: offset}
		r.setNext(p, Position{Offset: offset, Epoch: -1})
	}
	r.client.SetOffsets(offsets)
}

// stop does nothing, because closing the client is enough.
func (r *recordConsumer) stop() {}

// wait allows rebalances again. The client polls once more when it closes, and that poll blocks rebalances if it
// returns anything. Without this call, the client's goroutine that leaves the group would then never end.
func (r *recordConsumer) wait() { r.delivered() }

func batchOf(topic string, p *kgo.FetchPartition) Batch {
	b := Batch{Partition: Partition{Topic: topic, Num: p.Partition}, End: p.HighWatermark}
	if p.LastStableOffset >= 0 {
		b.End = p.LastStableOffset
	}
	b.Records = make([]plan.Raw, len(p.Records))
	for i, r := range p.Records {
		b.Records[i] = raw(r)
		b.Bytes += batch.MemoryOf(&b.Records[i])
		b.Next = r.Offset + 1 // franz-go does not report gaps
	}
	return b
}

// raw converts a franz-go record to the engine's type. The result shares the record's slices.
func raw(r *kgo.Record) plan.Raw {
	p := plan.Raw{
		Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.UnixMilli(), Offset: r.Offset, Epoch: r.LeaderEpoch,
	}
	if len(r.Headers) > 0 {
		p.Headers = make([]plan.Header, len(r.Headers))
		for i, h := range r.Headers {
			p.Headers[i] = plan.Header(h)
		}
	}
	return p
}
