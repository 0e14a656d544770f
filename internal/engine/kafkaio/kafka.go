// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
)

// Kafka is a [Cluster] over the Kafka protocol.
type Kafka struct {
	cfg          Config
	main         *kgo.Client // for admin requests, metadata and fetches
	pool         pool        // clients for non-transactional producers
	reads        *kgo.Client // for restores, whose fetches must not queue behind the member's
	group        groupAdmin
	budget       *budget
	reachability *reachability
	lead         *leaders
	readLead     *leaders        // a separate cache for readers, because a client learns broker addresses only from its own requests
	ctx          context.Context // ends with Close
	cancel       context.CancelFunc

	limits sync.Map // batch size limits in bytes: int32 by topic

	batches   bool // producers build their own batches; if false, franz-go builds them
	send      sendConfig
	producers sync.WaitGroup

	txn     atomic.Pointer[txnClient] // nil until the first transaction
	asksTxn chan struct{}             // capacity 1: a lock that is held while txn is created

	watchdog *watchdog.Watchdog

	guard   guard                   // blocks writes while the member may have lost its partitions
	current atomic.Pointer[session] // the member's session, after its first assignment

	mu      sync.Mutex
	closed  bool
	members []*member
}

// Limit implements [Cluster].
func (k *Kafka) Limit(topic string, bytes int32) {
	k.limits.Store(topic, min(max(bytes, minBatchBytes), maxBatchBytes))
}

// DefaultMaxRecordBytes is the default of max.message.bytes in Kafka.
const DefaultMaxRecordBytes = 1_000_012

// franz-go accepts batch size limits in this range. A batch of the maximum size still fits into a request.
const (
	minBatchBytes = accumulator.MinBatchBytes
	maxBatchBytes = 64 << 20
)

func (k *Kafka) limit(topic string) int32 {
	if v, ok := k.limits.Load(topic); ok {
		return v.(int32)
	}
	return k.cfg.MaxRecordBytes
}

// RecordBytes returns an upper bound on the size of an uncompressed batch that holds only this record.
func RecordBytes(key, value []byte, headers []plan.Header) int {
	n := recordbatch.HeaderSize + 1 + 6*5 + 10 + len(key) + len(value) // attributes; lengths and deltas as varints
	for _, h := range headers {
		n += 2*5 + len(h.Key) + len(h.Value)
	}
	return n
}

var _ Cluster = (*Kafka)(nil)

// Producer implements [Cluster].
func (k *Kafka) Producer() Producer {
	if k.batches {
		return k.openBatchProducer()
	}
	return k.openRecordProducer()
}

// Open checks the configuration and creates the clients. It does not connect to a broker yet.
func Open(cfg Config) (*Kafka, error) {
	if err := cfg.Check(); err != nil {
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.MaxRecordBytes == 0 {
		cfg.MaxRecordBytes = DefaultMaxRecordBytes
	}
	if cfg.MaxInFlight == 0 {
		cfg.MaxInFlight = 32 << 20
	}
	if cfg.ReadMemory == 0 {
		cfg.ReadMemory = 64 << 20
	}
	if cfg.TransactionTimeout == 0 {
		cfg.TransactionTimeout = 30 * time.Second
	}
	switch cfg.Linger {
	case 0:
		cfg.Linger = defaultLinger
	case NoLinger:
		cfg.Linger = 0
	}
	ctx, cancel := context.WithCancel(context.Background())
	k := &Kafka{
		cfg: cfg, ctx: ctx, cancel: cancel,
		budget:       newBudget(cfg.MaxInFlight),
		reachability: &reachability{changed: cfg.OnUnreachable, throttled: cfg.OnThrottle}, asksTxn: make(chan struct{}, 1),
	}
	var err error
	k.guard.hold = func() bool { return k.session().hold() != nil }
	if k.guard.dial, err = cfg.dialer(); err != nil {
		cancel()
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	k.watchdog = watchdog.New(k.guard.open, cfg.Log, k.reachability.failed)
	if k.main, err = k.client(ctx, k.produceOptions()...); err != nil {
		cancel()
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	if k.reads, err = k.client(ctx); err != nil {
		cancel()
		k.main.Close()
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	k.group = groupAdmin{client: k.main, group: cfg.Group}
	k.lead, k.readLead = newLeaders(k.main), newLeaders(k.reads)
	var needs string // the option that requires franz-go to build the batches, if any
	if k.send, needs, err = newSendConfig(k.main); err != nil {
		k.Close()
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	if cfg.ByRecord {
		needs = "Config.ByRecord"
	}
	k.batches = needs == ""
	if cfg.Transactions && !k.batches {
		k.Close()
		return nil, fmt.Errorf("%w with %s: remove that option", ErrNoTransactions, needs)
	}
	return k, nil
}

func (k *Kafka) client(ctx context.Context, more ...kgo.Opt) (*kgo.Client, error) {
	return k.clientAfter(ctx, more)
}

// clientAfter creates a client. It applies the first list of options, then Config.Extra, and then the second list.
func (k *Kafka) clientAfter(ctx context.Context, before []kgo.Opt, after ...kgo.Opt) (*kgo.Client, error) {
	opts := append(k.cfg.options(), kgo.WithContext(ctx), kgo.WithHooks(k.reachability))
	return k.watchdog.NewClient(slices.Concat(opts, before, k.cfg.Extra, after))
}

// NewClient creates a client with [Config.ClientOptions] and more options, monitored by k's watchdog. The caller closes
// it.
func (k *Kafka) NewClient(more ...kgo.Opt) (*kgo.Client, error) {
	return k.watchdog.NewClient(k.cfg.ClientOptions(), more...)
}

// produceOptions returns the options for a producing client. They turn off franz-go's limit on buffered records, which
// costs a goroutine for each waiting record. Kafka.budget limits the buffered bytes instead.
func (k *Kafka) produceOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(partitioner{}),
		kgo.MaxBufferedRecords(math.MaxInt32),
		kgo.ProducerLinger(k.cfg.Linger),
		kgo.ProducerBatchMaxBytesFn(k.limit),
		kgo.UnknownTopicRetries(10),
	}
	if !k.cfg.NoAutoCreate {
		opts = append(opts, kgo.AllowAutoTopicCreation()) // for sink topics, if the broker allows it
	}
	return opts
}

// Close implements [Cluster].
func (k *Kafka) Close() {
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return
	}
	k.closed = true
	members := k.members
	k.mu.Unlock()
	k.cancel() // first, because closing a client would otherwise wait for a broker
	k.producers.Wait()
	for _, m := range members {
		m.close()
	}
	k.budget.close()
	if t := k.txn.Load(); t != nil {
		t.pool.close()
		t.kafka.Close()
	}
	k.pool.close()
	k.main.Close()
	k.reads.Close()
}
