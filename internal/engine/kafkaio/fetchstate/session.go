// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// leastForSession is the number of partitions from which a fetch asks for a session. Brokers have few to give.
const leastForSession = 16

// ErrSessionLost says that the broker has refused an incremental fetch. The request can be sent again at once.
var ErrSessionLost = errors.New("the fetch session has ended")

// A Session writes the fetches of one connection and reads their answers. Once the broker keeps a session (KIP-227),
// a fetch names only the partitions that differ from the last one's, and an answer only those with news. After any
// error, or without an answer, the next fetch names all again. The zero value is ready.
type Session struct {
	Disabled bool // it never asks for a session

	id             int32  // 0: the broker keeps none
	epoch          int32  // of the last fetch; above 0 if that was incremental
	known          []Item // what the broker has; nil if that is in doubt
	partitionBytes int32  // of the last fetch that named all
}

// Request returns a request of the kind Fetch as it is sent, but for how long the broker may wait and
// how much it may return. partitionBytes bounds what it returns of each partition, to within a quarter.
func (s *Session) Request(r *Request, partitionBytes int32) *kmsg.FetchRequest {
	named, dropped, incremental := differences(s.known, r.items)
	switch {
	case incremental:
		s.epoch = s.epoch%math.MaxInt32 + 1
	case s.Disabled || len(r.items) < leastForSession:
		s.epoch = -1
	default:
		s.epoch = 0
	}
	if drift := partitionBytes - s.partitionBytes; !incremental || max(drift, -drift) > s.partitionBytes/10 {
		named, s.partitionBytes = r.items, partitionBytes
	}
	s.known = nil

	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.SessionID, req.SessionEpoch = -1, 1, s.id, s.epoch
	if slices.ContainsFunc(r.items, func(it Item) bool { return it.id == [16]byte{} }) {
		req.Version = zerocopy.LastWithNames // also if it lists no topic: a session can't change between names and ids
	}
	req.Topics = fetchTopics(named, r.turn, partitionBytes)
	for run := range byTopic(dropped) {
		t := kmsg.FetchRequestForgottenTopic{Topic: run[0].Partition.Topic, TopicID: run[0].id}
		for i := range run {
			t.Partitions = append(t.Partitions, run[i].Partition.Num)
		}
		req.ForgottenTopics = append(req.ForgottenTopics, t)
	}
	return req
}

// differences returns the items that are new or changed, and the known ones that are missing. It returns false if
// nothing is known, or if a topic was made anew.
func differences(known, items []Item) (changed, dropped []Item, ok bool) {
	if known == nil {
		return nil, nil, false
	}
	for len(known) > 0 && len(items) > 0 {
		switch was, is := &known[0], &items[0]; {
		case was.Partition == is.Partition:
			if was.id != is.id {
				return nil, nil, false
			}
			if was.Offset != is.Offset || was.leaderEpoch != is.leaderEpoch || was.batchBytes != is.batchBytes {
				changed = append(changed, *is)
			}
			known, items = known[1:], items[1:]
		case was.Partition.Compare(is.Partition) < 0:
			dropped, known = append(dropped, *was), known[1:]
		default:
			changed, items = append(changed, *is), items[1:]
		}
	}
	return append(changed, items...), append(dropped, known...), true
}

// Answers reads the response to the last request.
func (s *Session) Answers(r *Request, resp *kmsg.FetchResponse, decode Decode) ([]*Answer, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		if errors.Is(err, kerr.FetchSessionIDNotFound) {
			s.id = 0 // it may be another client's by now
		}
		if s.epoch > 0 {
			err = fmt.Errorf("%w: %w", ErrSessionLost, err)
		}
		return nil, err
	}
	answers, sound := r.fetchAnswers(resp, decode), true
	for i, a := range answers {
		if a == nil && s.epoch > 0 {
			answers[i] = noRecords
		} else if a == nil || a.err != nil {
			sound = false
		}
	}
	if s.id = resp.SessionID; s.id != 0 && s.epoch >= 0 && sound {
		s.known = r.items
	}
	return answers, nil
}
