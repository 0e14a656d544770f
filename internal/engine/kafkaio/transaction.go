// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// A txnClient sends transactional requests, in the versions that match the cluster's transaction version.
type txnClient struct {
	kafka *kgo.Client // not embedded, because each program would then compile all its methods for atomic.Pointer
	pool  pool        // clients for transactional producers
	// announces is set for clusters with transaction version 0 or 1. There, partitions must be added to a transaction
	// before they are written, and a producer keeps its epoch. From version 2 on (KIP-890), writing adds the
	// partitions, and each transaction has a new epoch.
	announces bool
}

// transactional returns the client for transactions, creating it at the first call.
func (k *Kafka) transactional(ctx context.Context) (*txnClient, error) {
	select {
	case k.asksTxn <- struct{}{}:
		defer func() { <-k.asksTxn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t := k.txn.Load(); t != nil {
		return t, nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "1"
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return nil, fmt.Errorf("ask for the version of transactions: %w", err)
	}
	if err := checkTransactionVersions(resp); err != nil {
		return nil, err
	}
	versions := kversion.Stable()
	if set, ok := k.main.OptValue(kgo.MaxVersions).(*kversion.Versions); ok && set != nil {
		capVersions(versions, set.LookupMaxKeyVersion)
	}
	t := &txnClient{announces: !hasVersion2(resp) || !supportsVersion2(versions)}
	limits := map[int16]int16{kmsg.AddPartitionsToTxn.Int16(): 3, kmsg.TxnOffsetCommit.Int16(): 5} // later versions are for brokers, or name topics by id
	if t.announces {
		limits[kmsg.TxnOffsetCommit.Int16()], limits[kmsg.Produce.Int16()], limits[kmsg.EndTxn.Int16()] = 4, 11, 4
	}
	capVersions(versions, func(key int16) (most int16, ok bool) { most, ok = limits[key]; return most, ok })
	t.pool.options = []kgo.Opt{kgo.MaxVersions(versions)}
	if t.kafka, err = k.clientAfter(k.ctx, k.produceOptions(), t.pool.options...); err != nil {
		return nil, fmt.Errorf("make the client for transactions: %w", err)
	}
	k.txn.Store(t)
	return t, nil
}

// hasVersion2 reports whether a cluster uses transaction version 2.
func hasVersion2(resp *kmsg.ApiVersionsResponse) bool {
	return slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
	})
}

// supportsVersion2 reports whether the client's request versions are high enough for transaction version 2.
func supportsVersion2(versions *kversion.Versions) bool {
	for key, least := range map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.EndTxn: 5, kmsg.TxnOffsetCommit: 5} {
		if most, _ := versions.LookupMaxKeyVersion(key.Int16()); most < least {
			return false
		}
	}
	return true
}

// capVersions lowers the maximum version of each request to the limit that the function most returns for its key.
func capVersions(versions *kversion.Versions, most func(key int16) (int16, bool)) {
	versions.EachMaxKeyVersion(func(key, now int16) {
		if limit, ok := most(key); ok && limit < now {
			versions.SetMaxKeyVersion(key, limit)
		}
	})
}

// retryTxn reports whether a transactional request should be retried after err, and if so waits before retry n.
func retryTxn(ctx context.Context, err error, n int) bool {
	switch {
	case errors.Is(err, kerr.ConcurrentTransactions):
		return txnBackoff.Wait(ctx, n) == nil
	case kerr.IsRetriable(err):
		return wait(ctx, n) == nil
	}
	return false
}

// slowCoordinator is how long a transaction waits for a coordinator before a warning is logged.
const slowCoordinator = 10 * time.Second

// logIfSlow logs a warning after slowCoordinator, unless the returned function stop is called first.
func (k *Kafka) logIfSlow(id, waitsFor string) (stop func() bool) {
	return time.AfterFunc(slowCoordinator, func() {
		k.cfg.Log.Warn("a transaction waits for "+waitsFor, "transactional_id", id, "waited", slowCoordinator)
	}).Stop
}

// beginTries limits the retries of InitProducerID after UNKNOWN_SERVER_ERROR, which some brokers return during a leader
// change. The retries take about half a minute.
const beginTries = 20

// initTransactions ends the open transaction of a transactional id and fences its producer. It returns the producer id
// and epoch for the next transaction.
func (k *Kafka) initTransactions(ctx context.Context, id string, timeout time.Duration) (batch.Producer, error) {
	defer k.logIfSlow(id, "its coordinator to begin it")()
	t, err := k.transactional(ctx)
	for try := 1; err == nil; try++ {
		for waited := true; waited && err == nil; {
			waited, err = k.session().await(ctx)
		}
		if err != nil {
			break
		}
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
		req.ProducerID, req.ProducerEpoch = -1, -1
		var resp *kmsg.InitProducerIDResponse
		if resp, err = req.RequestWith(ctx, requestor{t.kafka}); err != nil {
			break
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			return batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch, Transactional: true}, nil
		}
		if retryTxn(ctx, err, try) || errors.Is(err, kerr.UnknownServerError) && try < beginTries && wait(ctx, try) == nil {
			err = nil
		}
	}
	return batch.Producer{}, fmt.Errorf("begin transactions as %q: %w", id, clientconfig.Needs("WRITE", err))
}

// fenceAtOnce is how many transactional ids Fence describes with one request.
const fenceAtOnce = 16

// Fence implements [Cluster].
func (k *Kafka) Fence(ctx context.Context, prefix string, from int) error {
	t, err := k.transactional(ctx)
	if err != nil {
		return err
	}
	for ; ; from += fenceAtOnce {
		req := kmsg.NewPtrDescribeTransactionsRequest()
		for n := range fenceAtOnce {
			req.TransactionalIDs = append(req.TransactionalIDs, prefix+strconv.Itoa(from+n))
		}
		resp, err := req.RequestWith(ctx, requestor{t.kafka})
		if err != nil {
			return fmt.Errorf("describe transactions: %w", err)
		}
		known := false
		for _, s := range resp.TransactionStates {
			if kerr.ErrorForCode(s.ErrorCode) != nil { // the id was never used, or this client may not describe it
				continue
			}
			known = true
			if s.State == "Ongoing" {
				if _, err := k.initTransactions(ctx, s.TransactionalID, k.cfg.TransactionTimeout); err != nil {
					return err
				}
			}
		}
		if !known {
			return nil
		}
	}
}
