// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// checkTransactionVersions rejects brokers that cannot commit a group member's offsets in a transaction (KIP-447).
func checkTransactionVersions(resp *kmsg.ApiVersionsResponse) error {
	if version, _ := kversion.FromApiVersionsResponse(resp).LookupMaxKeyVersion(kmsg.TxnOffsetCommit.Int16()); version < 3 {
		return fmt.Errorf("%w: the brokers lack the transactions of Apache Kafka 2.5: use brokers that have them", ErrNoTransactions)
	}
	return nil
}

// ExplainBegin turns a permanent error of [TransactionalProducer.Begin] into [ErrNoTransactions], with advice on how to
// fix it. prefix is the prefix of the application's transactional ids.
func ExplainBegin(err error, prefix string) error {
	var remedy string
	switch {
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		remedy = fmt.Sprintf("grant Write on the transactional ids with the prefix %q", prefix)
	case errors.Is(err, kerr.InvalidTransactionTimeout):
		remedy = "raise the brokers' transaction.max.timeout.ms"
	case errors.Is(err, kerr.UnsupportedVersion), errors.Is(err, kerr.UnsupportedForMessageFormat), errors.Is(err, kerr.ClusterAuthorizationFailed):
		remedy = "enable transactions on the cluster"
	default:
		return err
	}
	return fmt.Errorf("%w: %w: %s", ErrNoTransactions, err, remedy)
}

// The topic of the transaction coordinators, and the broker configs that it is created with.
const (
	transactionLog       = "__transaction_state"
	transactionLogFactor = "transaction.state.log.replication.factor"
	transactionLogMinISR = "transaction.state.log.min.isr"
)

// CheckTransactionLog implements [Cluster].
func (k *Kafka) CheckTransactionLog(ctx context.Context, id string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(transactionLog)}}
	meta, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return fmt.Errorf("look for %s: %w", transactionLog, err)
	}
	if len(meta.Brokers) == 0 {
		return nil
	}
	broker := meta.Brokers[0].NodeID
	factor, minISR, source := transactionLogConfig(ctx, k.main, broker)
	replicas := 0
	if len(meta.Topics) > 0 && len(meta.Topics[0].Partitions) > 0 {
		replicas = len(meta.Topics[0].Partitions[0].Replicas)
	}
	switch {
	case replicas == 0 && factor > len(meta.Brokers) && lacksCoordinator(ctx, k.main, broker, id):
		return fmt.Errorf("%w: %s %s=%d, but the number of brokers is %d: start more brokers, or lower that config and %s",
			ErrNoTransactions, source, transactionLogFactor, factor, len(meta.Brokers), transactionLogMinISR)
	case replicas > 0 && minISR > replicas:
		return fmt.Errorf("%w: %s %s=%d, and %s has %d replicas: lower min.insync.replicas of that topic",
			ErrNoTransactions, source, transactionLogMinISR, minISR, transactionLog, replicas)
	}
	return nil
}

// lacksCoordinator reports whether a broker responds that a transactional id has no coordinator.
func lacksCoordinator(ctx context.Context, client *kgo.Client, broker int32, id string) bool {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType, req.CoordinatorKey, req.CoordinatorKeys = 1, id, []string{id}
	resp, err := req.RequestWith(ctx, client.Broker(int(broker)))
	if err != nil {
		return false
	}
	if len(resp.Coordinators) > 0 {
		resp.ErrorCode = resp.Coordinators[0].ErrorCode
	}
	return resp.ErrorCode == kerr.CoordinatorNotAvailable.Code
}

// transactionLogConfig returns a broker's configs for the transaction log, or Apache Kafka's defaults if the user may
// not describe them. source names the origin of the values, as the beginning of a sentence.
func transactionLogConfig(ctx context.Context, client *kgo.Client, broker int32) (factor, minISR int, source string) {
	described, err := kadm.NewClient(client).DescribeBrokerConfigs(ctx, broker)
	if err != nil || len(described) == 0 {
		return 0, 0, ""
	}
	if errors.Is(described[0].Err, kerr.ClusterAuthorizationFailed) {
		return 3, 0, "no transaction coordinator is available; by default brokers have"
	}
	values := map[string]int{}
	for _, c := range described[0].Configs {
		values[c.Key], _ = strconv.Atoi(c.MaybeValue()) // on error 0, which passes all checks
	}
	return values[transactionLogFactor], values[transactionLogMinISR], "the brokers have"
}
