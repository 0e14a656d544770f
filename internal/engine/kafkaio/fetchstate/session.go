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

// A fetch asks for a session only if it has at least minSessionPartitions partitions, because brokers keep a limited
// number of sessions.
const minSessionPartitions = 16

// ErrSessionLost reports that the broker has rejected an incremental fetch. The request can be sent again immediately.
var ErrSessionLost = errors.New("the fetch session has ended")

// A Session builds the fetch requests of one connection and reads their responses. Once the broker keeps a fetch
// session (KIP-227), a request lists only the partitions that changed since the previous request, and a response lists
// only those with new data. After an error or a missing response, the next request lists all partitions again. The zero
// value is ready to use.
type Session struct {
	Disabled bool // never ask for a session

	id             int32  // 0: the broker keeps no session
	epoch          int32  // of the last fetch; above 0 if that fetch was incremental
	known          []Item // the partitions in the broker's session; nil if uncertain
	partitionBytes int32  // of the last fetch that listed all partitions
}

// Request builds the Kafka request for r, whose kind is Fetch. The caller sets the maximum wait and the total size.
// partitionBytes is the limit per partition. Small changes of that limit are not sent, so the limit in effect may
// differ by up to a quarter.
func (s *Session) Request(r *Request, partitionBytes int32) *kmsg.FetchRequest {
	named, dropped, incremental := differences(s.known, r.items)
	switch {
	case incremental:
		s.epoch = s.epoch%math.MaxInt32 + 1
	case s.Disabled || len(r.items) < minSessionPartitions:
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
		req.Version = zerocopy.LastWithNames // even for a request without topics, since a session cannot switch between names and ids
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

// differences compares the items of a new request with those that the broker's session knows. It returns the items that
// are new or changed, and the known items that the request no longer has. ok is false if nothing is known, or if a
// topic was recreated.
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

// Results reads the response to the last request.
func (s *Session) Results(r *Request, resp *kmsg.FetchResponse, decode Decode) ([]*Result, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		if errors.Is(err, kerr.FetchSessionIDNotFound) {
			s.id = 0 // the id may belong to another client by now
		}
		if s.epoch > 0 {
			err = fmt.Errorf("%w: %w", ErrSessionLost, err)
		}
		return nil, err
	}
	results, sound := r.fetchResults(resp, decode), true
	for i, a := range results {
		if a == nil && s.epoch > 0 {
			results[i] = noRecords
		} else if a == nil || a.err != nil {
			sound = false
		}
	}
	if s.id = resp.SessionID; s.id != 0 && s.epoch >= 0 && sound {
		s.known = r.items
	}
	return results, nil
}
