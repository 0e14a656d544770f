// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/mirror/internal/ledger"
	"github.com/millrace/millrace/mirror/internal/repack"
)

// requestBytes bounds a produce request that has more than one batch.
const requestBytes = 16 << 20

// A producer sends encoded batches to the target. It is idempotent, and transactional if it has a transactional id.
// After an error it is unusable, and the flow starts a new session with a new producer.
type producer struct {
	*clusterClient
	id        string // the transactional id; "" without transactions
	identity  batch.Producer
	sequences map[ledger.Key]int32
	added     map[ledger.Key]bool    // partitions added to the open transaction
	topics    map[string]topicLayout // by topic: its id as first seen in this session, and its current leaders
}

// An outgoingBatch is a batch for a partition of the target.
type outgoingBatch struct {
	to    ledger.Key
	bytes []byte

	// Set by send.
	records  int32
	base     int64 // the offset of the first record
	rejected error // set if the target rejected the batch and would also reject a retry

	sent      bool
	uncertain bool // an earlier attempt may have written the batch
	err       error
}

// openProducer returns a producer that uses version 1 of the transaction protocol, which every broker since Kafka 0.11
// supports. Its client never retries a request by itself, because a repeated EndTxn is unsafe; see [producer.commit].
func openProducer(target *clusterClient) (*producer, error) {
	versions := kversion.Stable()
	for key, most := range map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.AddPartitionsToTxn: 3, kmsg.EndTxn: 4} {
		versions.SetMaxKeyVersion(key.Int16(), most)
	}
	client, err := target.client.With(kgo.MaxVersions(versions), kgo.RequestRetries(0))
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", target.alias, err)
	}
	s := &clusterClient{alias: target.alias, client: client}
	return &producer{clusterClient: s, sequences: map[ledger.Key]int32{}, added: map[ledger.Key]bool{}, topics: map[string]topicLayout{}}, nil
}

// asRetriable wraps a connection failure so that [retry] retries it. On the retry, the client picks another broker.
func asRetriable(err error) error {
	if _, broken := errors.AsType[*net.OpError](err); broken || kafkaio.Unreached(err) {
		return fmt.Errorf("%w: %w", kerr.NetworkException, err)
	}
	return err
}

// setLeaders updates the leaders of a topic. It fails if the topic was recreated during the session.
func (p *producer) setLeaders(topic string, l topicLayout) error {
	if old, ok := p.topics[topic]; ok && old.id != l.id {
		return fmt.Errorf("%w: %s", errCopyDeleted, topic)
	}
	p.topics[topic] = l
	return nil
}

// send writes batches, at most one per partition. If it returns nil, each batch was either written or rejected.
func (p *producer) send(ctx context.Context, batches []*outgoingBatch) error {
	if err := p.addToTransaction(ctx, batches); err != nil {
		return err
	}
	for _, c := range batches {
		c.records = repack.Adopt(c.bytes, p.identity, p.sequences[c.to])
	}
	again := false
	return retry(ctx, func() error {
		left := slices.DeleteFunc(slices.Clone(batches), func(c *outgoingBatch) bool { return c.sent || c.rejected != nil })
		if again {
			if err := p.findLeaders(ctx, left); err != nil {
				return err
			}
		}
		again = true
		p.produce(ctx, left)
		var later error
		for _, c := range left {
			switch {
			case c.err == nil:
				c.sent = true
				p.sequences[c.to] = (p.sequences[c.to] + c.records) & math.MaxInt32
			case isRejection(c.err) && !c.uncertain:
				c.rejected = c.err
			default:
				later = fmt.Errorf("write to %s-%d on %s: %w", c.to.Topic, c.to.Partition, p.alias, c.err)
				if c.uncertain = true; !isRetriable(later) {
					return later
				}
			}
		}
		return later
	})
}

// isRejection reports whether an error concerns only one batch or its partition, and leaves the producer usable.
func isRejection(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.CorruptMessage,
		kerr.TopicAuthorizationFailed, kerr.InvalidTopicException, kerr.UnsupportedCompressionType, kerr.PolicyViolation,
		kerr.NotEnoughReplicas,
	}, func(code error) bool { return errors.Is(err, code) })
}

func (p *producer) findLeaders(ctx context.Context, batches []*outgoingBatch) error {
	topics := map[string]bool{}
	for _, c := range batches {
		topics[c.to.Topic] = true
	}
	l, err := p.layout(ctx, slices.Collect(maps.Keys(topics))...)
	if err != nil {
		return asRetriable(err)
	}
	for topic, t := range l.topics { // keep the old leaders of a topic that this broker does not know yet
		if err := p.setLeaders(topic, t); err != nil {
			return err
		}
	}
	return nil
}

// produce sends each batch once, to all leaders in parallel, and stores the result in the batch's err field.
func (p *producer) produce(ctx context.Context, batches []*outgoingBatch) {
	byNode := map[int32][]*outgoingBatch{}
	for _, c := range batches {
		c.err = kerr.LeaderNotAvailable // until a response overwrites it
		if node := p.topics[c.to.Topic].leader(c.to.Partition).node; node >= 0 {
			byNode[node] = append(byNode[node], c)
		}
	}
	var requests sync.WaitGroup
	for node, left := range byNode {
		requests.Go(func() {
			for len(left) > 0 {
				n := 1
				for size := len(left[0].bytes); n < len(left) && size+len(left[n].bytes) <= requestBytes; n++ {
					size += len(left[n].bytes)
				}
				p.request(ctx, node, left[:n])
				left = left[n:]
			}
		})
	}
	requests.Wait()
}

func (p *producer) request(ctx context.Context, node int32, batches []*outgoingBatch) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(10*time.Second/time.Millisecond)
	if p.id != "" {
		req.TransactionID = &p.id
	}
	byKey, topics := map[ledger.Key]*outgoingBatch{}, map[string]int{}
	for _, c := range batches {
		if _, ok := topics[c.to.Topic]; !ok {
			topics[c.to.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: c.to.Topic})
		}
		t := &req.Topics[topics[c.to.Topic]]
		byKey[c.to], t.Partitions = c, append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: c.to.Partition, Records: c.bytes})
	}
	resp, err := p.client.Transport.Produce(ctx, p.client.Broker(int(node)), req)
	if err != nil {
		for _, c := range batches {
			c.err = fmt.Errorf("%w: %w", kerr.NetworkException, err)
		}
		return
	}
	for _, t := range resp.Topics {
		for _, result := range t.Partitions {
			if c := byKey[ledger.Key{Topic: t.Topic, Partition: result.Partition}]; c != nil {
				c.base, c.err = result.BaseOffset, explain(clientconfig.Needs("WRITE", kerr.ErrorForCode(result.ErrorCode)), result.ErrorMessage)
			}
		}
	}
}

// save writes records to the topic that holds the flow's ledger.
func (p *producer) save(ctx context.Context, topic string, records []ledger.Record) error {
	const batchBytes = 256 << 10
	var b batch.Builder
	for i, r := range records {
		b.Add(r.Key, r.Value, time.Now().UnixMilli(), nil)
		if b.Len() < batchBytes && i < len(records)-1 {
			continue
		}
		c := &outgoingBatch{to: ledger.Key{Topic: topic}, bytes: b.Finish(p.identity, 0, nil, nil)}
		if err := p.send(ctx, []*outgoingBatch{c}); err != nil {
			return err
		}
		if c.rejected != nil {
			return fmt.Errorf("write to %s on %s: %w", topic, p.alias, c.rejected)
		}
		b.Reset()
	}
	return nil
}
