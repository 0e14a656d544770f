// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/acl"
)

// ElectLeaders (43), versions 0-2. This node leads all there is, so that there is
// never anything to elect: each partition named answers that. Of all, which a null
// asks for, only the topics are told, as by Kafka.

func (b *Broker) electLeaders(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	resp.Topics = []kmsg.ElectLeadersResponseTopic{}
	if req.TimeoutMillis < 0 {
		resp.ErrorCode = codeOf(errTimedOut)
		return resp
	}
	refused := b.authorize(r, acl.Alter, acl.Cluster())
	if refused == nil && req.ElectionType != 0 && req.ElectionType != 1 {
		refused = refusal.New(kerr.InvalidRequest, "Unknown election type %d", req.ElectionType)
	}
	resp.ErrorCode = codeOf(refused)
	text := message(refused)
	topics := req.Topics
	if topics == nil && refused == nil {
		topics = b.allToElect()
	}
	for i := range topics {
		rt := &topics[i]
		at := kmsg.NewElectLeadersResponseTopic()
		at.Topic = rt.Topic
		for _, p := range rt.Partitions {
			ap := kmsg.NewElectLeadersResponseTopicPartition()
			ap.Partition, ap.ErrorCode, ap.ErrorMessage = p, resp.ErrorCode, text
			if refused == nil {
				err := b.whyNoElection(rt.Topic, p)
				ap.ErrorCode, ap.ErrorMessage = codeOf(err), message(err)
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// whyNoElection returns the answer for one partition.
func (b *Broker) whyNoElection(topic string, partition int32) error {
	switch t := b.topics.Named(topic); {
	case t == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "No such topic as %s", topic)
	case t.Partition(partition) == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", topic, partition)
	default:
		return refusal.New(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
}

// allToElect names all topics, without partitions.
func (b *Broker) allToElect() (all []kmsg.ElectLeadersRequestTopic) {
	for _, t := range b.topics.All() {
		rt := kmsg.NewElectLeadersRequestTopic()
		rt.Topic = t.Name
		all = append(all, rt)
	}
	return all
}
