// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

// A position is a follower's fetch state for one partition.
type position struct {
	leaderEpoch int32
	last        isr.EpochEnd
	start       int64
	maxBytes    int
}

// A session is the follower's side of an incremental fetch session (KIP-227): a request has only the positions that
// have changed.
type session struct {
	id, epoch int32 // at epoch 0, the next request is a full fetch and closes the session with this id
	asked     map[meta.PartitionID]position
}

func (s *session) restart() { s.epoch, s.asked = 0, make(map[meta.PartitionID]position) }

func (s *session) begin(req *kmsg.FetchRequest) { req.SessionID, req.SessionEpoch = s.id, s.epoch }

// add adds a position to req, unless the leader already knows it.
func (s *session) add(req *kmsg.FetchRequest, id meta.PartitionID, at position) {
	if known, ok := s.asked[id]; ok && known == at {
		return
	}
	s.asked[id] = at
	if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != id.Topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: id.Topic})
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.PartitionMaxBytes = id.Index, at.leaderEpoch, int32(at.maxBytes)
	p.FetchOffset, p.LastFetchedEpoch, p.LogStartOffset = at.last.End, at.last.Epoch, at.start
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, p)
}

// forget takes a partition out of the session.
func (s *session) forget(req *kmsg.FetchRequest, id meta.PartitionID) {
	if _, ok := s.asked[id]; ok {
		delete(s.asked, id)
		req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{TopicID: id.Topic, Partitions: []int32{id.Index}})
	}
}

// advance moves to the next session epoch, or restarts if the leader keeps no session.
func (s *session) advance(resp *kmsg.FetchResponse) {
	if s.id = resp.SessionID; resp.ErrorCode != 0 || s.id == 0 {
		s.restart()
		return
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
}
