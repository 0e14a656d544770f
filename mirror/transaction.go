// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// transactionTimeout is how long the target keeps a dead process's transaction open if no other process takes over.
const transactionTimeout = time.Minute

// errReplaced stops the copying in this process when another process has claimed the flow.
var errReplaced = errors.New("another process has taken the flow over")

// isFenced reports whether an error means that another process has taken the flow over, or that this process's
// transaction has timed out.
func isFenced(err error) bool {
	return errors.Is(err, errReplaced) || kafkaio.ProducerFenced(err)
}

// rejectsTransactions reports whether an error of [producer.begin] applies only to transactional producers.
func rejectsTransactions(err error) bool {
	return errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || errors.Is(err, kerr.UnsupportedVersion) ||
		errors.Is(err, kerr.UnsupportedForMessageFormat)
}

// begin gets a producer id. If a transactional id is given, the broker also aborts that id's open transaction and
// fences its previous producer.
func (p *producer) begin(ctx context.Context, id string) error {
	err := retry(ctx, func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		if id != "" {
			req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(transactionTimeout.Milliseconds())
		}
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return asRetriable(err)
		}
		p.id, p.identity = id, batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch, Transactional: id != ""}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("get a producer id from %s (transactional id %q): %w", p.alias, id, clientconfig.Needs("WRITE", err))
	}
	return nil
}

// addToTransaction adds the partitions of batches to the transaction. It marks a batch as rejected if the target does
// not allow writing to the batch's partition.
func (p *producer) addToTransaction(ctx context.Context, batches []*outgoingBatch) error {
	if p.id == "" {
		return nil
	}
	err := retry(ctx, func() error {
		fresh, byTopic := map[ledger.Key]*outgoingBatch{}, map[string][]int32{}
		for _, c := range batches {
			if !p.added[c.to] && c.rejected == nil {
				fresh[c.to], byTopic[c.to.Topic] = c, append(byTopic[c.to.Topic], c.to.Partition)
			}
		}
		if len(fresh) == 0 {
			return nil
		}
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.id, p.identity.ID, p.identity.Epoch
		for topic, partitions := range byTopic {
			req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: partitions})
		}
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return asRetriable(err)
		}
		return p.takeAdded(resp, fresh)
	})
	if err != nil {
		return fmt.Errorf("add partitions to a transaction on %s: %w", p.alias, err)
	}
	return nil
}

func (p *producer) takeAdded(resp *kmsg.AddPartitionsToTxnResponse, fresh map[ledger.Key]*outgoingBatch) (failure error) {
	for _, t := range resp.Topics {
		for _, result := range t.Partitions {
			key := ledger.Key{Topic: t.Topic, Partition: result.Partition}
			switch err := kerr.ErrorForCode(result.ErrorCode); {
			case fresh[key] == nil:
			case err == nil:
				p.added[key] = true
			case isRejection(err):
				fresh[key].rejected = clientconfig.Needs("WRITE", err)
			case errors.Is(err, kerr.OperationNotAttempted): // another partition of the request has failed
				if failure == nil {
					failure = kerr.ConcurrentTransactions
				}
			default:
				failure = fmt.Errorf("%s-%d: %w", key.Topic, key.Partition, err)
			}
		}
	}
	return failure
}

// commit commits the open transaction. If the request gets no response, commit does not retry it, because the first
// request could still arrive late and commit half of the next transaction (KAFKA-17754). Instead commit fails, and the
// flow restarts with a new producer epoch.
func (p *producer) commit(ctx context.Context) error {
	if len(p.added) == 0 {
		return nil
	}
	clear(p.added)
	err := retry(ctx, func() error {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.id, p.identity.ID, p.identity.Epoch, true
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("commit a transaction on %s: %w", p.alias, err)
	}
	return nil
}
