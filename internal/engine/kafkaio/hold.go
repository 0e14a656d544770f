// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrNotHeld reports that the group has other members, or has evicted its holder.
var ErrNotHeld = errors.New("this process is not the only member of the group")

const (
	holderPrefix = "millrace-hold-"
	releaseTime  = 2 * time.Second // after this, the holder gives up leaving and lets its session expire
)

// A Holder locks the application's group by being its only member. Its protocol has a random name, so the coordinator
// rejects every other member, from any client, until the holder leaves or its session expires.
type Holder struct {
	k          *Kafka
	name       string // both the instance id and the protocol name
	id         string
	generation int32
}

// Hold calls fn while this process is the only member of the group, or returns [ErrNotHeld]. The context of fn ends if
// the membership is lost. The holder subscribes to topics, so that their offsets do not expire.
func (k *Kafka) Hold(ctx context.Context, topics []string, session time.Duration, fn func(context.Context, *Holder) error) error {
	h := &Holder{k: k, name: holderPrefix + rand.Text()}
	defer h.release(ctx)
	if err := h.ask(ctx, "join the group", func() error { return h.join(ctx, topics, session) }); err != nil {
		return err
	}
	held, lose := context.WithCancelCause(ctx)
	var beats sync.WaitGroup
	defer beats.Wait()
	defer lose(nil)
	beats.Go(func() {
		for backoff.Sleep(held, session/5) == nil {
			if err := h.Confirm(held); err != nil {
				lose(err)
			}
		}
	})
	err := fn(held, h)
	if err != nil && held.Err() != nil {
		return context.Cause(held)
	}
	return err
}

func (h *Holder) join(ctx context.Context, topics []string, session time.Duration) error {
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = topics
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = h.k.cfg.Group, &h.name, "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(session.Milliseconds()), int32(session.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: h.name, Metadata: subscription.AppendTo(nil)}}
	joined, err := join.RequestWith(ctx, requestor{h.k.main})
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	h.id, h.generation = joined.MemberID, joined.Generation
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.InstanceID, req.MemberID, req.Generation = join.Group, &h.name, h.id, h.generation
	req.ProtocolType, req.Protocol = &join.ProtocolType, &h.name
	resp, err := req.RequestWith(ctx, requestor{h.k.main})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (h *Holder) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	if err := h.k.group.remove(ctx, "", h.name, "it has released the group"); err != nil {
		h.k.cfg.Log.Debug("the group was not released", "err", err)
	}
}

// Confirm sends a heartbeat to check that h is still the group's member.
func (h *Holder) Confirm(ctx context.Context) error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.InstanceID, req.MemberID, req.Generation = h.k.cfg.Group, &h.name, h.id, h.generation
	return h.ask(ctx, "send a heartbeat", func() error {
		resp, err := req.RequestWith(ctx, requestor{h.k.main})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// Commit commits offsets in one request. topics supplies the topic ids.
func (h *Holder) Commit(ctx context.Context, offsets map[Partition]Position, topics map[string]Topic) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.InstanceID, req.MemberID, req.Generation = h.k.cfg.Group, &h.name, h.id, h.generation
	for topic, parts := range byTopic(offsets) {
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.TopicID = topic, topics[topic].ID
		for _, p := range parts {
			at, rp := offsets[p], kmsg.NewOffsetCommitRequestTopicPartition()
			rp.Partition, rp.Offset, rp.LeaderEpoch, rp.Metadata = p.Num, at.Offset, at.Epoch, &at.Metadata
			t.Partitions = append(t.Partitions, rp)
		}
		req.Topics = append(req.Topics, t)
	}
	return h.ask(ctx, "commit offsets", func() error {
		resp, err := req.RequestWith(ctx, requestor{h.k.main})
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// ask retries a request, and turns errors that deny the membership into ErrNotHeld.
func (h *Holder) ask(ctx context.Context, what string, request func() error) error {
	err := retrying(ctx, request)
	if err == nil {
		return nil
	}
	switch code, _ := errors.AsType[*kerr.Error](err); code {
	case kerr.InconsistentGroupProtocol, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedInstanceID:
		return fmt.Errorf("%s: %w: %w", what, ErrNotHeld, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}
