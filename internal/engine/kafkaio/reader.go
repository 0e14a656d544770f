// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
	"github.com/millrace/millrace/internal/plan"
)

// restoreBytes is the most that one fetch of a restore requests.
const restoreBytes = 8 << 20

// sharedLeaders is how long readers reuse cached leaders. It is short, because a request to a dead machine takes long
// to fail.
const sharedLeaders = time.Second

// reader is a [Reader] that sends its own fetch requests. franz-go's consumer does not report its position after
// transaction markers and gaps, and a restore needs that position to detect its end.
type reader struct {
	client    *kgo.Client
	part      Partition
	id        [16]byte
	next      Position
	end       int64
	leaders   *leaders
	leader    int32 // -1: must be looked up
	failed    int   // tries since the last success
	decoder   decoder
	memory    int64 // the memory limit of one fetch
	expansion expansion
}

// Read implements [Cluster].
func (k *Kafka) Read(p Partition, id [16]byte, from, end int64) Reader {
	return &reader{
		client: k.reads, leaders: k.readLead, part: p, id: id, next: Position{Offset: from, Epoch: -1}, end: end, leader: -1,
		decoder: decoder{codecs: decompress.Of(k.reads)}, memory: k.cfg.ReadMemory, expansion: newExpansion(),
	}
}

// ReadWithin lowers the memory limit, in bytes, for each fetch of a reader. It must be called before the first Next.
func ReadWithin(r Reader, memory int64) {
	if r, ok := r.(*reader); ok {
		r.memory = min(r.memory, memory)
	}
}

// Next implements [Reader].
func (r *reader) Next(ctx context.Context) ([]plan.Raw, Position, error) {
	if r.next.Offset >= r.end {
		return nil, r.next, io.EOF
	}
	for {
		recs, err := r.fetch(ctx)
		if err == nil {
			r.failed = 0
			return recs, r.next, nil
		}
		if !retriable(err) || ctx.Err() != nil {
			return nil, r.next, fmt.Errorf("read %s from offset %d: %w", r.part, r.next.Offset, clientconfig.Needs("READ", err))
		}
		r.leader = -1
		r.failed++
		if err := wait(ctx, r.failed); err != nil {
			return nil, r.next, err
		}
	}
}

func retriable(err error) bool {
	return kerr.IsRetriable(err) || Unreached(err) || errors.Is(err, errNoLeader)
}

var errNoLeader = errors.New("the partition has no leader")

func (r *reader) fetch(ctx context.Context) ([]plan.Raw, error) {
	if r.leader < 0 {
		if err := r.findLeader(ctx); err != nil {
			return nil, err
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	size := r.expansion.bytes(r.memory, minFetchBytes, restoreBytes)
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, size
	req.IsolationLevel = 1
	req.SessionEpoch = -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = r.part.Topic, r.id
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.part.Num, r.next.Offset, size
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := zerocopy.FetchBy(ctx, r.client.Broker(int(r.leader)).RetriableRequest, req)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, nil // no records arrived within the maximum wait
	}
	return r.take(&resp.Topics[0].Partitions[0])
}

// take decodes a response up to the end offset and advances the position.
func (r *reader) take(rp *kmsg.FetchResponseTopicPartition) ([]plan.Raw, error) {
	err := kerr.ErrorForCode(rp.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, &OutOfRangeError{r.part, r.next.Offset}
	}
	if err != nil {
		return nil, err
	}
	got, err := r.decoder.decode(r.decoder.codecs.Fetch(), r.part, r.next.Offset, rp, nil)
	if err != nil {
		return nil, err
	}
	if got.Stored > 0 {
		r.expansion.add(got.Stored, got.Memory)
	}
	recs, next := got.Records, got.Next
	if n, _ := slices.BinarySearchFunc(recs, r.end, func(rec plan.Raw, end int64) int { return cmp.Compare(rec.Offset, end) }); n < len(recs) {
		recs, next = recs[:n], r.end
	}
	r.next.Offset = max(next, r.next.Offset)
	if got.Epoch >= 0 { // the last batch's epoch, not the last record's: a later leader may have written trailing markers
		r.next.Epoch = got.Epoch
	}
	return recs, nil
}

// findLeader sets r.leader. It reuses a recent lookup by another reader if there is one, since each lookup covers all
// partitions of the topic.
func (r *reader) findLeader(ctx context.Context) (err error) {
	known := r.leaders.of(r.part.Topic)
	if known == nil || r.failed > 0 || time.Since(known.Asked) > sharedLeaders {
		if known, err = r.leaders.ask(ctx, r.part.Topic, known, false); err != nil {
			return err
		}
	}
	if int(r.part.Num) >= len(known.Partitions) || known.Partitions[r.part.Num].Node < 0 {
		return errNoLeader
	}
	r.leader = known.Partitions[r.part.Num].Node
	return nil
}
