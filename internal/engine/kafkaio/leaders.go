// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
)

// leadersAge is how long cached leaders are used while no request fails. Added partitions are noticed within that time.
const leadersAge = time.Minute

// outdated reports whether cached leaders must be looked up again. t is nil if the last response did not include the
// topic.
func outdated(t *fetchstate.TopicLeaders, now time.Time) bool {
	return t == nil || now.Sub(t.Asked) >= leadersAge
}

// leaders caches the partition leaders of topics. Fetchers and producers share it. Its methods may be called
// concurrently.
type leaders struct {
	client *kgo.Client
	asking chan struct{} // capacity 1: a lock that is held during a metadata request

	mu    sync.Mutex
	known map[string]*fetchstate.TopicLeaders
}

func newLeaders(client *kgo.Client) *leaders {
	return &leaders{client: client, asking: make(chan struct{}, 1), known: map[string]*fetchstate.TopicLeaders{}}
}

// of returns the cached leaders of a topic, or nil.
func (s *leaders) of(topic string) *fetchstate.TopicLeaders {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[topic]
}

// ask looks up the leaders of a topic. The argument have holds the leaders that the caller has found to be wrong or
// old, or is nil. The result is newer than those. Concurrent callers share a response, and one request refreshes all
// cached topics. If create is set, the broker may create the topic.
//
// ask waits until a broker is reachable. The error is the context's, or the broker's error for the topic.
func (s *leaders) ask(ctx context.Context, topic string, have *fetchstate.TopicLeaders, create bool) (*fetchstate.TopicLeaders, error) {
	select {
	case s.asking <- struct{}{}:
		defer func() { <-s.asking }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if d := s.of(topic); d != nil && d != have {
		return d, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	add := func(name string) {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	add(topic)
	if have == nil {
		req.AllowAutoTopicCreation = create
	} else {
		s.mu.Lock()
		for name := range s.known {
			if name != topic {
				add(name)
			}
		}
		s.mu.Unlock()
	}
	resp, err := req.RequestWith(ctx, requestor{s.client})
	if err != nil {
		return nil, fmt.Errorf("ask for the leaders of %s: %w", topic, err)
	}
	return s.take(topic, resp)
}

// take caches a metadata response, and returns its leaders for one topic.
func (s *leaders) take(topic string, resp *kmsg.MetadataResponse) (*fetchstate.TopicLeaders, error) {
	now := time.Now()
	var found *fetchstate.TopicLeaders
	err := errors.New("the response omits the topic")
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Topic == nil {
			continue
		}
		terr := kerr.ErrorForCode(t.ErrorCode)
		if errors.Is(terr, kerr.UnknownTopicOrPartition) {
			delete(s.known, *t.Topic)
		}
		if terr == nil {
			d := &fetchstate.TopicLeaders{ID: t.TopicID, Asked: now}
			for _, p := range t.Partitions {
				for int(p.Partition) >= len(d.Partitions) && len(d.Partitions) < len(t.Partitions) {
					d.Partitions = append(d.Partitions, fetchstate.Leader{Node: -1, Epoch: -1})
				}
				if p.Partition >= 0 && int(p.Partition) < len(d.Partitions) {
					d.Partitions[p.Partition] = fetchstate.Leader{Node: p.Leader, Epoch: p.LeaderEpoch}
				}
			}
			s.known[*t.Topic] = d
			if *t.Topic == topic {
				found = d
			}
		}
		if *t.Topic == topic {
			err = terr
		}
	}
	if err != nil {
		return nil, fmt.Errorf("ask for the leaders of %s: %w", topic, err)
	}
	return found, nil
}
