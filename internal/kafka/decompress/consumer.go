// SPDX-License-Identifier: Apache-2.0

package decompress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Consumer is a client that stops decompressing once [FetchBytes] of decompressed data are waiting to be polled.
type Consumer struct {
	*kgo.Client
	backlog *Backlog
}

// Open opens a Consumer. It calls the function open twice: first for a temporary client, from which it takes the
// decompressor, and then for the consumer's client, with the given options.
func Open(open func(...kgo.Opt) (*kgo.Client, error), options ...kgo.Opt) (*Consumer, error) {
	plain, err := open()
	if err != nil {
		return nil, err
	}
	plain.Close()
	backlog := NewBacklog(plain)
	client, err := open(slices.Concat(options, backlog.Options())...)
	if err != nil {
		return nil, err
	}
	return &Consumer{client, backlog}, nil
}

// PollFetches wraps the client's method of that name.
func (c *Consumer) PollFetches(ctx context.Context) kgo.Fetches { return c.PollRecords(ctx, 0) }

// PollRecords wraps the client's method of that name.
func (c *Consumer) PollRecords(ctx context.Context, most int) kgo.Fetches {
	return c.backlog.Polled(c.Client.PollRecords(ctx, most))
}

// A Backlog counts the bytes that a client has decompressed but not yet returned from a poll. It counts per client,
// because franz-go does not tell a decompressor where a response ends. Once the count reaches [FetchBytes],
// decompressing a batch fails with [ErrPostponed]. franz-go then keeps the records before that batch, and fetches the
// batch again.
type Backlog struct {
	codecs  Codecs
	backoff func(failures int) time.Duration

	mu    sync.Mutex
	bytes map[partition]int
	total int
}

type partition struct {
	topic  string
	number int32
}

// NewBacklog returns the Backlog for one new client that is configured like the given one. The new client needs
// [Backlog.Options], and all its polls must go through [Backlog.Polled].
func NewBacklog(like *kgo.Client) *Backlog {
	backoff, _ := like.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration) // a client always has one
	return &Backlog{codecs: Of(like), backoff: backoff, bytes: map[partition]int{}}
}

// Options returns the options that make a client use b.
func (b *Backlog) Options() []kgo.Opt {
	return []kgo.Opt{kgo.WithDecompressor(b), kgo.WithHooks(b), kgo.RetryBackoffFn(b.pause)}
}

// pause is the client's backoff function. It keeps the backoff short while the backlog is full, because the client
// treats a postponed batch as a failure and would wait for seconds.
func (b *Backlog) pause(failures int) time.Duration {
	if b.full() {
		return 50 * time.Millisecond
	}
	return b.backoff(failures)
}

func (b *Backlog) full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total >= FetchBytes
}

// Decompress implements kgo.Decompressor.
func (b *Backlog) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if b.full() {
		return nil, ErrPostponed
	}
	return b.codecs.Decompress(src, codec)
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (b *Backlog) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, number int32, m kgo.FetchBatchMetrics) {
	if m.CompressionType == uint8(kgo.CodecNone) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes[partition{topic, number}] += m.UncompressedBytes
	b.total += m.UncompressedBytes
}

// Polled subtracts the fetches that a poll has returned from the backlog. It returns them with any [ErrPostponed]
// removed.
func (b *Backlog) Polled(fetches kgo.Fetches) kgo.Fetches {
	b.mu.Lock()
	defer b.mu.Unlock()
	postponed := false
	for _, f := range fetches {
		for _, t := range f.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				at := partition{t.Topic, p.Partition}
				b.total -= b.bytes[at]
				delete(b.bytes, at)
				if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](p.Err); ok {
					p.Err = fmt.Errorf("the batch at offset %d %w; the next is at offset %d", e.Offset, tooLarge(b.codecs.limit), e.NextOffset)
				} else if errors.Is(p.Err, ErrPostponed) {
					p.Err, postponed = nil, true
				}
			}
		}
	}
	if postponed && fetches.Empty() { // the client has discarded the counted fetches, as in a rebalance
		clear(b.bytes)
		b.total = 0
	}
	return fetches
}
