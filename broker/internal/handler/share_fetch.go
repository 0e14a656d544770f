// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/share"
)

// ShareFetch (78), versions 1-2. Version 2 can renew locks, and can treat MaxRecords as a strict limit.

// Values of ShareAcquireMode.
const (
	batchOptimized = 0
	recordLimit    = 1
)

// noOtherLeader is the leader id and epoch to send in CurrentLeader. Kafka sends 0, but franz-go interprets 0 as a move
// to node 0 and then hides the partition's error.
const noOtherLeader = -1

func (h *shareAPI) shareFetch(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareFetchRequest)
	a := &shareFetchResponse{ShareFetchResponse: req.ResponseKind().(*kmsg.ShareFetchResponse), log: h.log}
	f := h.shareFetchOf(r, req)
	err := h.authorizeShare(r, &f.Request, req.GroupID, req.MemberID)
	switch {
	case err != nil:
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		err = fmt.Errorf("a request that renews locks must have 0 for MaxBytes, MinBytes, MaxRecords and MaxWaitMs: %w", kerr.InvalidRequest)
	case req.ShareAcquireMode != batchOptimized && req.ShareAcquireMode != recordLimit:
		err = fmt.Errorf("unknown acquire mode %d: %w", req.ShareAcquireMode, kerr.InvalidRequest)
	default:
		a.got, err = h.shares.Fetch(ctx, f)
		r.conn.Timing.Waited(time.Now().Add(-a.got.Waited))
	}
	a.ErrorCode, a.ErrorMessage = codeOf(err), message(err)
	return a
}

func (h *shareAPI) shareFetchOf(r *request, req *kmsg.ShareFetchRequest) *share.Fetch {
	f := &share.Fetch{
		Request:  share.Request{Epoch: req.ShareSessionEpoch, Renews: req.IsRenewAck},
		MaxWait:  time.Duration(req.MaxWaitMillis) * time.Millisecond,
		MinBytes: int(req.MinBytes), MaxBytes: min(int(req.MaxBytes), h.maxBytes, r.usage.FetchBytes()),
		MaxRecords: int64(req.MaxRecords), BatchSize: int64(req.BatchSize), Exact: req.ShareAcquireMode == recordLimit,
		Charge: r.usage.Fetch,
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			part := share.Part{Partition: share.Partition{Topic: t.TopicID, Index: p.Partition}}
			for _, ack := range p.AcknowledgementBatches {
				part.Acks = append(part.Acks, share.Ack(ack))
			}
			f.Parts = append(f.Parts, part)
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			f.Forget = append(f.Forget, share.Partition{Topic: t.TopicID, Index: index})
		}
	}
	return f
}

// A shareFetchResponse is a ShareFetch response whose records stay in the log until they are sent, like a
// [fetchResponse].
type shareFetchResponse struct {
	*kmsg.ShareFetchResponse // without its topics
	log                      *slog.Logger
	got                      share.Response
}

// AppendPieces encodes the response into out, which takes ownership of the log slices.
func (a *shareFetchResponse) AppendPieces(out *server.Answer) {
	b := kbin.AppendInt32(out.Buf, a.ThrottleMillis)
	b = kbin.AppendCompactNullableString(kbin.AppendInt16(b, a.ErrorCode), a.ErrorMessage)
	b = kbin.AppendInt32(b, int32(a.got.LockDuration.Milliseconds()))
	out.Buf = kbin.AppendCompactArrayLen(b, len(a.got.Topics))
	for _, parts := range a.got.Topics {
		out.Buf = kbin.AppendCompactArrayLen(kbin.AppendUuid(out.Buf, parts[0].Topic), len(parts))
		for _, p := range parts {
			a.appendPart(out, p)
		}
		out.Buf = append(out.Buf, 0) // no tagged fields
	}
	out.Buf = append(out.Buf, 1, 0) // no other nodes, no tagged fields
}

func (a *shareFetchResponse) appendPart(out *server.Answer, p *share.Result) {
	at := len(out.Buf)
	b := kbin.AppendInt32(out.Buf, p.Index)
	for _, err := range []error{p.Err, p.AckErr} {
		b = kbin.AppendCompactNullableString(kbin.AppendInt16(b, codeOf(err)), message(err))
	}
	b = append(kbin.AppendInt32(kbin.AppendInt32(b, noOtherLeader), noOtherLeader), 0)
	out.Buf = kbin.AppendUvarint(b, uint32(p.Records.Len())+1)
	if err := out.TakeSlice(&p.Records); err != nil {
		a.log.Error("share fetch", "partition", p.Index, "err", err)
		p.Records.Release()
		out.Buf, p.Err, p.Acquired = out.Buf[:at], kerr.KafkaStorageError, nil
		a.appendPart(out, p)
		return
	}
	b = kbin.AppendCompactArrayLen(out.Buf, len(p.Acquired))
	for _, r := range p.Acquired {
		b = kbin.AppendInt64(kbin.AppendInt64(b, r.FirstOffset), r.LastOffset)
		b = append(kbin.AppendInt16(b, r.DeliveryCount), 0)
	}
	out.Buf = append(b, 0)
}
