// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// ShareAcknowledge (79), versions 1-2. Version 2 can renew locks.

func (h *shareAPI) shareAcknowledge(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareAcknowledgeRequest)
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	q := share.Request{Epoch: req.ShareSessionEpoch, Renews: req.IsRenewAck}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.Parts = append(q.Parts, share.Part{Partition: share.Partition{Topic: t.TopicID, Index: p.Partition}, Acks: p.AcknowledgementBatches})
		}
	}
	var a share.Response
	err := h.authorizeShare(r, &q, req.GroupID, req.MemberID)
	if err == nil {
		a, err = h.shares.Acknowledge(ctx, &q)
	}
	resp.ErrorCode, resp.ErrorMessage, resp.AcquisitionLockTimeoutMillis = codeOf(err), message(err), int32(a.LockDuration.Milliseconds())
	for _, parts := range a.Topics {
		at := kmsg.ShareAcknowledgeResponseTopic{TopicID: parts[0].Topic}
		for _, p := range parts {
			at.Partitions = append(at.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{
				Partition: p.Index, ErrorCode: codeOf(p.AckErr), ErrorMessage: message(p.AckErr),
				CurrentLeader: kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader{LeaderID: noOtherLeader, LeaderEpoch: noOtherLeader},
			})
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// authorizeShare fills in the sender of q, and checks that the sender may read from the group.
func (h *shareAPI) authorizeShare(r *request, q *share.Request, group, member *string) error {
	if group == nil || member == nil {
		return fmt.Errorf("the group id or the member id is null: %w", kerr.InvalidRequest)
	}
	q.Group, q.Member, q.Gone = *group, *member, r.conn.Gone()
	q.Authorize = func(topic [16]byte) error { return h.auth.authorizeTopic(r, acl.Read, true, "", topic) }
	return h.checkShareGroup(r, acl.Read, q.Group)
}
