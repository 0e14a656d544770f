// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// cluster returns the cluster's metadata without any topic.
func (k *Kafka) cluster(ctx context.Context) (*kmsg.MetadataResponse, error) {
	return watchdog.BrokersRequest().RequestWith(ctx, requestor{k.main})
}

// ID implements [Cluster].
func (k *Kafka) ID(ctx context.Context) (string, error) {
	resp, err := k.cluster(ctx)
	if err != nil {
		return "", fmt.Errorf("ask for the cluster id: %w", err)
	}
	if resp.ClusterID == nil {
		return "", nil
	}
	return *resp.ClusterID, nil
}

// Topics implements [Cluster].
func (k *Kafka) Topics(ctx context.Context, names ...string) (map[string]Topic, error) {
	return k.topics(ctx, false, names)
}

// Outputs implements [Cluster].
func (k *Kafka) Outputs(ctx context.Context, names ...string) (map[string]Topic, error) {
	return k.topics(ctx, true, names)
}

func (k *Kafka) topics(ctx context.Context, create bool, names []string) (map[string]Topic, error) {
	found := make(map[string]Topic, len(names))
	if len(names) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = create
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	return found, k.describe(ctx, req, found)
}

// AllTopics implements [Cluster].
func (k *Kafka) AllTopics(ctx context.Context) (map[string]Topic, error) {
	found := map[string]Topic{}
	return found, k.describe(ctx, kmsg.NewPtrMetadataRequest(), found) // a request without topics asks for all
}

func (k *Kafka) describe(ctx context.Context, req *kmsg.MetadataRequest, found map[string]Topic) error {
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return fmt.Errorf("describe topics: %w", err)
	}
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if t.Topic == nil || errors.Is(err, kerr.UnknownTopicOrPartition) {
			continue
		}
		if err != nil && !errors.Is(err, kerr.LeaderNotAvailable) {
			return fmt.Errorf("describe topic %q: %w", *t.Topic, clientconfig.Needs("DESCRIBE", err))
		}
		if len(t.Partitions) > 0 {
			found[*t.Topic] = Topic{ID: t.TopicID, Partitions: int32(len(t.Partitions)), Private: t.IsInternal}
		}
	}
	return nil
}

// CreateTopics implements [Cluster].
func (k *Kafka) CreateTopics(ctx context.Context, topics []NewTopic) error {
	_, err := newtopic.Create(ctx, requestor{k.main}, k.cfg.Log, topics...)
	return err
}

// Uncreated implements [Cluster]. It sends a validate-only CreateTopics request, so it creates nothing.
func (k *Kafka) Uncreated(ctx context.Context, names []string) ([]string, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.ValidateOnly = 30_000, true
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 1, 1
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return nil, fmt.Errorf("ask the controller for topics: %w", err)
	}
	var uncreated []string
	for _, t := range resp.Topics {
		// After a retriable error, such as a timeout, the topic may still appear.
		if err := kerr.ErrorForCode(t.ErrorCode); !errors.Is(err, kerr.TopicAlreadyExists) && !kerr.IsRetriable(err) {
			uncreated = append(uncreated, t.Topic)
		}
	}
	slices.Sort(uncreated)
	return uncreated, nil
}

// detail formats the message that a broker sends with an error code.
func detail(message *string) string {
	if message == nil || *message == "" {
		return ""
	}
	return " (" + *message + ")"
}

// TopicConfig implements [Cluster].
func (k *Kafka) TopicConfig(ctx context.Context, topic, key string) (string, error) {
	found, err := k.TopicConfigs(ctx, []string{topic}, []string{key})
	return found[topic][key], err
}

// TopicConfigs implements [Cluster].
func (k *Kafka) TopicConfigs(ctx context.Context, topics, keys []string) (map[string]map[string]string, error) {
	found := map[string]map[string]string{}
	if len(topics) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, topic, keys
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return nil, fmt.Errorf("describe the configs of topics: %w", err)
	}
	for _, r := range resp.Resources {
		err := kerr.ErrorForCode(r.ErrorCode)
		switch {
		case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
			found[r.ResourceName] = nil
			continue
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			continue // the topic is new, or deleted
		case err != nil:
			return nil, fmt.Errorf("describe the configs of topic %q: %w%s", r.ResourceName, err, detail(r.ErrorMessage))
		}
		found[r.ResourceName] = map[string]string{}
		for _, c := range r.Configs {
			if c.Value != nil {
				found[r.ResourceName][c.Name] = *c.Value
			}
		}
	}
	return found, nil
}

// Hidden reports whether found, a result of TopicConfigs, lacks a topic's configs because the client may not read them.
func Hidden(found map[string]map[string]string, topic string) bool {
	configs, ok := found[topic]
	return ok && configs == nil
}

// SetTopicConfigs implements [Cluster].
func (k *Kafka) SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	for name, value := range configs {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value, c.Op = name, &value, kmsg.IncrementalAlterConfigOpSet
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return fmt.Errorf("change the configs of topic %q: %w", topic, err)
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("change the configs of topic %q: %w%s", topic, clientconfig.Needs("ALTER_CONFIGS", err), detail(r.ErrorMessage))
		}
	}
	return nil
}

// DeleteRecords implements [Cluster].
func (k *Kafka) DeleteRecords(ctx context.Context, before map[Partition]int64) error {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = 30_000
	for topic, parts := range byTopic(before) {
		t := kmsg.NewDeleteRecordsRequestTopic()
		t.Topic = topic
		for _, p := range parts {
			rp := kmsg.NewDeleteRecordsRequestTopicPartition()
			rp.Partition, rp.Offset = p.Num, before[p]
			t.Partitions = append(t.Partitions, rp)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return fmt.Errorf("delete records: %w", err)
	}
	var errs []error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				errs = append(errs, fmt.Errorf("delete records of %s-%d: %w", t.Topic, p.Partition, clientconfig.Needs("DELETE", err)))
			}
		}
	}
	return errors.Join(errs...)
}

// byTopic groups partitions for a request.
func byTopic[V any](parts map[Partition]V) map[string][]Partition {
	m := make(map[string][]Partition)
	for p := range parts {
		m[p.Topic] = append(m[p.Topic], p)
	}
	return m
}
