// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// nameOf is the transactional id of a producer whose id is "VERSION/NAME".
func nameOf(id string) string {
	_, name, _ := strings.Cut(id, "/")
	return name
}

// groupOf is the name of the nth group of a transactional id.
func groupOf(name string, n int) string { return fmt.Sprintf("group%d-%s", n, name) }

// A transactingProducer is what a process of [TestKilledInTransactions] does.
type transactingProducer struct {
	id   string
	run  int64 // number of the process
	last int64 // transaction that it has begun
	rng  *rand.Rand
}

// transactingProcess is the process: it runs transactions until its standard input ends. Before it asks for the end of one
// it says "commit" or "abort", and after the answer "committed" or "aborted".
func transactingProcess(id string) {
	stop := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()
	run, _ := strconv.ParseInt(os.Getenv("TRANSACTING_RUN"), 10, 64)
	seed, _ := strconv.ParseUint(os.Getenv("TRANSACTING_SEED"), 10, 64)
	p := &transactingProducer{id: id, run: run, rng: rand.New(rand.NewPCG(uint64(run), seed))}
	for {
		cl, err := kgo.NewClient(p.options()...)
		if err != nil {
			panic(err)
		}
		for err == nil {
			select {
			case <-stop:
				os.Exit(0)
			default:
				err = p.transact(context.Background(), cl)
			}
		}
		cl.Close() // the next one aborts what this one has left
		select {   // another process may have the id: let both have some time for it
		case <-stop:
		case <-time.After(time.Duration(p.rng.IntN(200)) * time.Millisecond):
		}
	}
}

func (p *transactingProducer) options() []kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 5) // later ones have topic ids
	if strings.HasPrefix(p.id, "1/") {
		versions = kversion.V3_8_0()
	}
	return []kgo.Opt{
		kgo.SeedBrokers(os.Getenv("TRANSACTING_BROKER")), kgo.ClientID(p.id), kgo.TransactionalID(nameOf(p.id)),
		kgo.TransactionTimeout([]time.Duration{3 * time.Second, time.Minute}[p.rng.IntN(2)]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		// Short, so that a request that is held back is soon sent again.
		kgo.ProduceRequestTimeout(200 * time.Millisecond), kgo.RequestTimeoutOverhead(500 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1000),
		kgo.RetryTimeout(10 * time.Second), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(20 * time.Millisecond), kgo.AlwaysRetryEOF(),
		kgo.MaxVersions(versions),
	}
}

// transact runs one transaction. Each of its records names it, the number of its records, and the groups of which it
// commits an offset, which is its own number. After an error the client is of no use any more.
func (p *transactingProducer) transact(ctx context.Context, cl *kgo.Client) error {
	p.last++
	number, name, groups := p.run*100_000+p.last, nameOf(p.id), "g"
	for g := range 2 {
		if p.rng.IntN(3) == 0 {
			groups += strconv.Itoa(g)
		}
	}
	recs := make([]*kgo.Record, 1+p.rng.IntN(8))
	for i := range recs {
		r := &kgo.Record{Topic: killedTopics[p.rng.IntN(len(killedTopics))], Partition: int32(p.rng.IntN(killedPartitions))}
		if i == 0 {
			r.Topic, r.Partition = killedTopics[0], int32(name[len(name)-1]%killedPartitions)
		}
		r.Value = fmt.Appendf(nil, "%s %d %d %d %s", name, number, i, len(recs), groups)
		recs[i] = r
	}
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	err := cl.ProduceSync(ctx, recs...).FirstErr()
	for _, g := range groups[1:] {
		if err == nil {
			err = p.commitOffset(ctx, cl, groupOf(name, int(g-'0')), number)
		}
	}
	if err != nil {
		return errors.Join(err, cl.EndTransaction(ctx, kgo.TryAbort))
	}
	if p.rng.IntN(4) == 0 {
		fmt.Println(number, "abort")
		if err := cl.EndTransaction(ctx, kgo.TryAbort); err != nil {
			return fmt.Errorf("abort: %w", err)
		}
		fmt.Println(number, "aborted")
		return nil
	}
	fmt.Println(number, "commit")
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	fmt.Println(number, "committed")
	return nil
}

// commitOffset commits an offset as part of the open transaction.
func (p *transactingProducer) commitOffset(ctx context.Context, cl *kgo.Client, group string, offset int64) error {
	producer, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		return fmt.Errorf("producer id: %w", err)
	}
	if strings.HasPrefix(p.id, "1/") {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = nameOf(p.id), producer, epoch, group
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("add offsets: %w", err)
		}
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = nameOf(p.id), producer, epoch, group, -1
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic = killedTopics[0]
	rt.Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	return nil
}
