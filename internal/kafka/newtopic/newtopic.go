// SPDX-License-Identifier: Apache-2.0

// Package newtopic creates the internal topics of the engine, connectors, the registry and the mirror. If a cluster
// rejects a request, it retries with fewer optional configs or fewer replicas, but never without a config that
// correctness needs.
package newtopic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrConfig means that a broker rejects a topic's config, or does not know it.
var ErrConfig = errors.New("the broker rejects a config")

// MinInSync is an optional config that applies only to topics with three or more replicas. Topics with fewer replicas
// are created without it.
const MinInSync = "min.insync.replicas"

// A Topic is a topic to be created.
type Topic struct {
	Name       string
	Partitions int32
	// Replication is the replication factor. The value -1 selects the broker's default. The value 0 selects three
	// replicas, or as many as a smaller cluster allows.
	Replication int16
	Configs     map[string]string
	// Optional holds a few more configs. Each is omitted if the cluster rejects it.
	Optional map[string]string
}

// Create creates topics, and returns the names of those that did not exist.
func Create(ctx context.Context, client kmsg.Requestor, log *slog.Logger, topics ...Topic) (created []string, _ error) {
	open := map[string]*attempt{}
	for _, t := range topics {
		open[t.Name] = newAttempt(t)
	}
	var errs []error
	size := clusterSize{client: client}
	delays := backoff.Exponential{First: 100 * time.Millisecond, Max: 2 * time.Second}
	for pause := delays.First; len(open) > 0; {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.TimeoutMillis = 30_000
		for _, t := range topics {
			if a := open[t.Name]; a != nil {
				req.Topics = append(req.Topics, a.request())
			}
		}
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return created, fmt.Errorf("create topics: %w", err)
		}
		again, throttled := map[string]*attempt{}, 0
		for _, t := range resp.Topics {
			a, err := open[t.Topic], kerr.ErrorForCode(t.ErrorCode)
			rejected := errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation)
			switch {
			case a == nil, errors.Is(err, kerr.TopicAlreadyExists):
			case err == nil:
				created = append(created, t.Topic)
				if left := a.leftOut(); len(left) > 0 {
					log.Info("a topic is created without optional configs that the cluster rejects", "topic", t.Topic, "configs", left)
				}
			case errors.Is(err, kerr.ThrottlingQuotaExceeded): // the quota of KIP-599 admits only some topics at a time
				again[t.Topic] = a
				throttled++
			case rejected && a.fewerConfigs(), errors.Is(err, kerr.InvalidReplicationFactor) && a.fewerReplicas(size.atLeast(ctx)):
				again[t.Topic] = a
			case rejected:
				errs = append(errs, fmt.Errorf("create topic %q: %w: %w%s", t.Topic, ErrConfig, err, detail(t.ErrorMessage)))
			default:
				errs = append(errs, fmt.Errorf("create topic %q: %w%s", t.Topic, clientconfig.Needs("CREATE", err), detail(t.ErrorMessage)))
			}
		}
		if open = again; throttled > 0 {
			log.Info("a quota of the cluster slows the creation of topics down", "topics left", throttled)
			if backoff.Sleep(ctx, pause) != nil {
				return created, fmt.Errorf("create topics, which a quota of the cluster slows down: %w", context.Cause(ctx))
			}
			pause = delays.After(pause)
		}
	}
	return created, errors.Join(errs...)
}

// A clusterSize distinguishes a small cluster from one whose brokers are down. Kafka on ZooKeeper rejects a replication
// factor in both cases. Only a small cluster justifies a lower factor, because the topic keeps that factor forever.
type clusterSize struct {
	client kmsg.Requestor
	known  int16
}

// atLeast returns a lower bound on the number of brokers: the replication factor of __consumer_offsets, or 1 if that
// topic is missing or hidden.
func (s *clusterSize) atLeast(ctx context.Context) int16 {
	if s.known == 0 {
		s.known = 1
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("__consumer_offsets")}}
		if resp, err := req.RequestWith(ctx, s.client); err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) > 0 {
			s.known = max(1, int16(len(resp.Topics[0].Partitions[0].Replicas)))
		}
	}
	return s.known
}

// detail formats the message that a broker sends with an error code.
func detail(message *string) string {
	if message == nil || *message == "" {
		return ""
	}
	return " (" + *message + ")"
}
