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

// records is an intake of the client's own records.
type records struct {
	size    *fetchSize
	goOn    func(ctx context.Context, p Partition, at Position) (Position, error) // where its offset is gone
	log     *slog.Logger
	client  *kgo.Client
	backlog *decompress.Backlog

	mu   sync.Mutex
	next map[Partition]Position // where each partition is read; the client does not tell before its first record or commit
}

func (r *records) setNext(p Partition, at Position) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next[p] = at
}

func (r *records) options() []kgo.Opt {
	return append(r.backlog.Options(),
		kgo.WithHooks(r.size),
		kgo.BlockRebalanceOnPoll(), // what Poll gave is handed on before partitions change hands
	)
}

func (r *records) use(client *kgo.Client) {
	r.client = client
	r.size.use(client)
}

// begin gives the client where new partitions begin.
func (r *records) begin(at map[Partition]Position) map[string]map[int32]kgo.Offset {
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

func (r *records) assigned(client *kgo.Client, parts []Partition, handler func()) {
	client.PauseFetchPartitions(numbers(parts))
	handler()
}

func (r *records) gone(_ []Partition, handler func()) { handler() }

func (r *records) poll(ctx context.Context) ([]Batch, error) {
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

// failed gets over an error of a partition, or returns what ends it. It is called where Seek may be.
func (r *records) failed(ctx context.Context, p Partition, err error) error {
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		warnCut(r.log, p, loss.ConsumedTo, loss.ResetTo)
		r.setNext(p, Position{Offset: loss.ResetTo, Epoch: -1})
		return nil
	}
	if !errors.Is(err, kerr.OffsetOutOfRange) {
		return fetchError(ctx, p, err)
	}
	r.mu.Lock()
	was := r.next[p]
	r.mu.Unlock()
	to, err := r.goOn(ctx, p, was)
	if err != nil {
		return fmt.Errorf("fetch %s: %w", p, clientconfig.Needs("READ", err))
	}
	r.seek(map[Partition]int64{p: to.Offset})
	return nil
}

func (r *records) delivered() { r.client.AllowRebalance() }

func (r *records) pause(parts []Partition) { r.client.PauseFetchPartitions(numbers(parts)) }

func (r *records) resume(parts []Partition) { r.client.ResumeFetchPartitions(numbers(parts)) }

func (r *records) seek(to map[Partition]int64) {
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

// stop leaves it to the client's end.
func (r *records) stop() {}

// wait releases the last poll, which the client makes when it closes. If that poll got anything, it blocks a goroutine
// that the client has started to leave the group once more.
func (r *records) wait() { r.delivered() }

func batchOf(topic string, p *kgo.FetchPartition) Batch {
	b := Batch{Partition: Partition{Topic: topic, Num: p.Partition}, End: p.HighWatermark}
	if p.LastStableOffset >= 0 {
		b.End = p.LastStableOffset
	}
	b.Records = make([]plan.Raw, len(p.Records))
	for i, r := range p.Records {
		b.Records[i] = raw(r)
		b.Bytes += batch.MemoryOf(&b.Records[i])
		b.Next = r.Offset + 1 // the client tells of no gaps
	}
	return b
}

// raw gives a fetched record as the engine knows it. Its slices are those of the
// fetch.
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
