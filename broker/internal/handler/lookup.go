// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/topics"
)

// lookup finds a topic by id if byID is set, or else by name. It returns an error code if the topic does not exist.
func lookup(all *topics.Registry, byID bool, name string, id topics.ID) (*topics.Topic, int16) {
	if byID {
		if t := all.WithID(id); t != nil {
			return t, 0
		}
		return nil, kerr.UnknownTopicID.Code
	}
	if t := all.Named(name); t != nil {
		return t, 0
	}
	return nil, kerr.UnknownTopicOrPartition.Code
}

// lookupPartition finds a partition that this broker leads. The argument epoch is the leader epoch that the client
// knows, or -1. lookupPartition returns an error code if the partition does not exist, has another epoch, or has
// another leader.
func (e *env) lookupPartition(name string, partition, epoch int32) (*topics.Partition, int16) {
	t, code := lookup(e.topics, false, name, topics.ID{})
	if code != 0 {
		return nil, code
	}
	p := t.Partition(partition)
	if p == nil {
		return nil, kerr.UnknownTopicOrPartition.Code
	}
	if code = checkEpoch(p, epoch); code == 0 && !p.Leads() {
		code = kerr.NotLeaderForPartition.Code
	}
	return p, code
}

// checkEpoch returns an error code if a client's leader epoch differs from the partition's. The epoch -1 always passes.
func checkEpoch(p *topics.Partition, known int32) int16 {
	switch {
	case known == -1 || known == p.Epoch:
		return 0
	case known < p.Epoch:
		return kerr.FencedLeaderEpoch.Code
	default:
		return kerr.UnknownLeaderEpoch.Code
	}
}

func (e *env) partitionExists(topic string, partition int32) bool {
	t := e.topics.Named(topic)
	return t != nil && t.Partition(partition) != nil
}

func (e *env) topicName(id [16]byte) (string, bool) {
	if t := e.topics.WithID(id); t != nil {
		return t.Name, true
	}
	return "", false
}
