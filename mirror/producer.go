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

// A producer sends finished batches to the target for one session, idempotently and, if it has an id, in transactions.
// After an error it is of no further use.
type producer struct {
	*site
	id        string // transactional; "" without transactions
	who       batch.Producer
	sequences map[ledger.Key]int32
	added     map[ledger.Key]bool    // to the open transaction
	topics    map[string]topicLayout // as first seen in the session, with later leaders
}

// A parcel is a batch for a partition of the target.
type parcel struct {
	to    ledger.Key
	bytes []byte

	// Set by send.
	records int32
	base    int64 // the offset of the first record
	refused error // the target has not taken the batch, and would not take it again

	sent      bool
	uncertain bool // an earlier try may have written it
	err       error
}

// openProducer speaks version 1 of the protocol of transactions, which every broker since Kafka 0.11 knows. Its client
// repeats no request by itself: see [producer.commit].
func openProducer(target *site) (*producer, error) {
	versions := kversion.Stable()
	for key, most := range map[kmsg.Key]int16{kmsg.Produce: 11, kmsg.AddPartitionsToTxn: 3, kmsg.EndTxn: 4} {
		versions.SetMaxKeyVersion(key.Int16(), most)
	}
	client, err := target.client.With(kgo.MaxVersions(versions), kgo.RequestRetries(0))
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", target.alias, err)
	}
	s := &site{alias: target.alias, client: client}
	return &producer{site: s, sequences: map[ledger.Key]int32{}, added: map[ledger.Key]bool{}, topics: map[string]topicLayout{}}, nil
}

// repeatable makes the failure of a connection one that [retry] repeats. The client turns to another broker then.
func repeatable(err error) error {
	if _, broken := errors.AsType[*net.OpError](err); broken || kafkaio.Unreached(err) {
		return fmt.Errorf("%w: %w", kerr.NetworkException, err)
	}
	return err
}

// know notes the leaders of a topic. It fails if the topic is not the one that the session has written to.
func (p *producer) know(topic string, l topicLayout) error {
	if old, ok := p.topics[topic]; ok && old.id != l.id {
		return fmt.Errorf("%w: %s", errCopyDeleted, topic)
	}
	p.topics[topic] = l
	return nil
}

// send writes parcels, at most one per partition. Each is written or refused unless there is an error.
func (p *producer) send(ctx context.Context, parcels []*parcel) error {
	if err := p.announce(ctx, parcels); err != nil {
		return err
	}
	for _, c := range parcels {
		c.records = repack.Adopt(c.bytes, p.who, p.sequences[c.to])
	}
	again := false
	return retry(ctx, func() error {
		left := slices.DeleteFunc(slices.Clone(parcels), func(c *parcel) bool { return c.sent || c.refused != nil })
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
			case isRefusal(c.err) && !c.uncertain:
				c.refused = c.err
			default:
				later = fmt.Errorf("write to %s-%d on %s: %w", c.to.Topic, c.to.Partition, p.alias, c.err)
				if c.uncertain = true; !passes(later) {
					return later
				}
			}
		}
		return later
	})
}

// isRefusal reports whether an error concerns one batch or its partition, and leaves the producer usable.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.CorruptMessage,
		kerr.TopicAuthorizationFailed, kerr.InvalidTopicException, kerr.UnsupportedCompressionType, kerr.PolicyViolation,
		kerr.NotEnoughReplicas,
	}, func(code error) bool { return errors.Is(err, code) })
}

func (p *producer) findLeaders(ctx context.Context, parcels []*parcel) error {
	topics := map[string]bool{}
	for _, c := range parcels {
		topics[c.to.Topic] = true
	}
	l, err := p.layout(ctx, slices.Collect(maps.Keys(topics))...)
	if err != nil {
		return repeatable(err)
	}
	for topic, t := range l.topics { // a broker may not know a new topic yet
		if err := p.know(topic, t); err != nil {
			return err
		}
	}
	return nil
}

// produce sends each parcel once, to all leaders at the same time, and sets its err.
func (p *producer) produce(ctx context.Context, parcels []*parcel) {
	byNode := map[int32][]*parcel{}
	for _, c := range parcels {
		c.err = kerr.LeaderNotAvailable // until an answer says otherwise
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

func (p *producer) request(ctx context.Context, node int32, parcels []*parcel) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(10*time.Second/time.Millisecond)
	if p.id != "" {
		req.TransactionID = &p.id
	}
	byKey, topics := map[ledger.Key]*parcel{}, map[string]int{}
	for _, c := range parcels {
		if _, ok := topics[c.to.Topic]; !ok {
			topics[c.to.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: c.to.Topic})
		}
		t := &req.Topics[topics[c.to.Topic]]
		byKey[c.to], t.Partitions = c, append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: c.to.Partition, Records: c.bytes})
	}
	resp, err := p.client.Transport.Produce(ctx, p.client.Broker(int(node)), req)
	if err != nil {
		for _, c := range parcels {
			c.err = fmt.Errorf("%w: %w", kerr.NetworkException, err)
		}
		return
	}
	for _, t := range resp.Topics {
		for _, answer := range t.Partitions {
			if c := byKey[ledger.Key{Topic: t.Topic, Partition: answer.Partition}]; c != nil {
				c.base, c.err = answer.BaseOffset, explain(clientconfig.Needs("WRITE", kerr.ErrorForCode(answer.ErrorCode)), answer.ErrorMessage)
			}
		}
	}
}

// save writes records to the ledger's topic.
func (p *producer) save(ctx context.Context, topic string, records []ledger.Record) error {
	const batchBytes = 256 << 10
	var b batch.Builder
	for i, r := range records {
		b.Add(r.Key, r.Value, time.Now().UnixMilli(), nil)
		if b.Len() < batchBytes && i < len(records)-1 {
			continue
		}
		c := &parcel{to: ledger.Key{Topic: topic}, bytes: b.Finish(p.who, 0, nil, nil)}
		if err := p.send(ctx, []*parcel{c}); err != nil {
			return err
		}
		if c.refused != nil {
			return fmt.Errorf("write to %s on %s: %w", topic, p.alias, c.refused)
		}
		b.Reset()
	}
	return nil
}
