// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/server"
)

// A fetchResponse is a Fetch response whose records stay in the log until they are sent. It has its own encoder,
// because kmsg would load all records into memory.
type fetchResponse struct {
	*kmsg.FetchResponse // without its topics
	api                 *fetchAPI
	listener            *server.Listener
	topics              []fetchedTopic
	parts               *[]fetchPart // from partsPool; topics points into it
	committed           bool         // the isolation level is read_committed
	claimsFollower      bool         // the request has a replica id
}

// A fetchedTopic has the partitions of one topic, in response order.
type fetchedTopic struct {
	key   partKey // key.partition is unused
	parts []*fetchPart
}

// finish builds the response, and records in the session what the client is sent.
func (f *fetchOp) finish(resp *kmsg.FetchResponse, l *server.Listener) *fetchResponse {
	*f.pooled = f.parts // includes the parts that trimUnchanged removes
	if f.session != nil {
		resp.SessionID = f.session.id
		f.session.trimUnchanged(f)
	}
	a := &fetchResponse{FetchResponse: resp, api: f.api, listener: l, parts: f.pooled, committed: f.committed(), claimsFollower: f.claimsFollower()}
	at := make(map[partKey]int)
	n := -1
	for i := range f.parts {
		p := &f.parts[i]
		k := p.partKey
		if k.partition = 0; n < 0 || a.topics[n].key != k {
			var ok bool
			if n, ok = at[k]; !ok {
				n, at[k] = len(a.topics), len(a.topics)
				a.topics = append(a.topics, fetchedTopic{key: k})
			}
		}
		a.topics[n].parts = append(a.topics[n].parts, p)
	}
	return a
}

// AppendPieces encodes the response into out, which takes ownership of the log slices. The response must not be used
// afterwards.
func (a *fetchResponse) AppendPieces(out *server.Answer) {
	defer recycleParts(a.parts)
	version, flexible := a.Version, a.IsFlexible()
	b := kbin.AppendInt32(out.Buf, a.ThrottleMillis)
	if version >= 7 {
		b = kbin.AppendInt16(b, a.ErrorCode)
		b = kbin.AppendInt32(b, a.SessionID)
	}
	b = appendArrayLen(b, flexible, len(a.topics))
	for i := range a.topics {
		t := &a.topics[i]
		switch {
		case version >= 13:
			b = kbin.AppendUuid(b, t.key.id)
		case flexible:
			b = kbin.AppendCompactString(b, t.key.name)
		default:
			b = kbin.AppendString(b, t.key.name)
		}
		b = appendArrayLen(b, flexible, len(t.parts))
		for _, p := range t.parts {
			out.Buf = b
			a.appendPart(out, p)
			b = out.Buf
		}
		b = appendNoTags(b, flexible)
	}
	if flexible {
		b = a.appendNodes(b)
	}
	out.Buf = b
}

// appendPart encodes a partition. If reading its records fails at this point, it encodes a storage error instead.
func (a *fetchResponse) appendPart(out *server.Answer, p *fetchPart) {
	at := len(out.Buf)
	a.appendHead(out, p)
	out.Buf = append(out.Buf, p.filler...)
	if err := out.TakeSlice(&p.slice); err != nil {
		a.api.logFetch(p.part, p.offset, err)
		p.slice.Release()
		p.code, p.hw, p.stable, p.logStart, p.aborted = kerr.KafkaStorageError.Code, -1, -1, -1, nil
		out.Buf = out.Buf[:at]
		a.appendHead(out, p)
	}
	if !a.IsFlexible() {
		return
	}
	switch {
	case p.diverged != nil:
		b := append(out.Buf, 1, 0, 4+8+1) // one tagged field: tag 0 and its length
		b = kbin.AppendInt32(b, p.diverged.Epoch)
		b = kbin.AppendInt64(b, p.diverged.End)
		out.Buf = append(b, 0)
	case a.hasLeaderHint(p):
		b := append(out.Buf, 1, 1, 4+4+1) // one tagged field: tag 1 and its length
		b = kbin.AppendInt32(b, p.part.Leader)
		b = kbin.AppendInt32(b, p.part.Epoch)
		out.Buf = append(b, 0)
	default:
		out.Buf = append(out.Buf, 0) // no tagged fields
	}
}

// hasLeaderHint reports whether the response names the leader of a partition (KIP-951). It does if the client has a
// stale leader epoch or has asked the wrong broker.
func (a *fetchResponse) hasLeaderHint(p *fetchPart) bool {
	return a.Version >= 16 && p.part != nil && p.part.Leader != meta.NoLeader && (p.code == kerr.FencedLeaderEpoch.Code || p.code == kerr.NotLeaderForPartition.Code)
}

// appendNodes appends the addresses of the leaders that the leader hints name. Followers already know them.
func (a *fetchResponse) appendNodes(b []byte) []byte {
	var leaders []int32
	for i := range a.topics {
		for _, p := range a.topics[i].parts {
			if a.hasLeaderHint(p) && !a.claimsFollower && !slices.Contains(leaders, p.part.Leader) {
				leaders = append(leaders, p.part.Leader)
			}
		}
	}
	if len(leaders) == 0 {
		return append(b, 0)
	}
	nodes := slices.DeleteFunc(a.api.nodes(a.listener), func(n node) bool { return !slices.Contains(leaders, n.id) })
	tag := kbin.AppendCompactArrayLen(nil, len(nodes))
	for _, n := range nodes {
		tag = kbin.AppendInt32(kbin.AppendCompactString(kbin.AppendInt32(tag, n.id), n.host), n.port)
		tag = append(kbin.AppendCompactNullableString(tag, n.rack), 0) // no tagged fields
	}
	return append(kbin.AppendUvarint(append(b, 1, 0), uint32(len(tag))), tag...) // one tagged field: tag 0 and its length
}

// appendHead appends the fields that precede the records of a partition.
func (a *fetchResponse) appendHead(out *server.Answer, p *fetchPart) {
	version, flexible := a.Version, a.IsFlexible()
	b := kbin.AppendInt32(out.Buf, p.partition)
	b = kbin.AppendInt16(b, p.code)
	b = kbin.AppendInt64(b, p.hw)
	b = kbin.AppendInt64(b, p.stable)
	if version >= 5 {
		b = kbin.AppendInt64(b, p.logStart)
	}
	b = a.appendAborted(b, p)
	if version >= 11 {
		b = kbin.AppendInt32(b, cmp.Or(p.preferred, -1))
	}
	if flexible {
		b = kbin.AppendUvarint(b, uint32(p.bytes())+1)
	} else {
		b = kbin.AppendInt32(b, int32(p.bytes()))
	}
	out.Buf = b
}

// appendAborted appends the aborted transactions. The list is empty for a missing or denied partition, and null for
// read_uncommitted, other errors and a diverging log.
func (a *fetchResponse) appendAborted(b []byte, p *fetchPart) []byte {
	missing := p.denied || p.part == nil && (p.code == kerr.UnknownTopicOrPartition.Code || p.code == kerr.UnknownTopicID.Code)
	null := !missing && (!a.committed || p.code != 0 || p.diverged != nil)
	flexible := a.IsFlexible()
	if flexible {
		b = kbin.AppendCompactNullableArrayLen(b, len(p.aborted), null)
	} else {
		b = kbin.AppendNullableArrayLen(b, len(p.aborted), null)
	}
	for _, t := range p.aborted {
		b = kbin.AppendInt64(b, t.ProducerID)
		b = kbin.AppendInt64(b, t.First)
		b = appendNoTags(b, flexible)
	}
	return b
}

func appendArrayLen(b []byte, flexible bool, n int) []byte {
	if flexible {
		return kbin.AppendCompactArrayLen(b, n)
	}
	return kbin.AppendArrayLen(b, n)
}

func appendNoTags(b []byte, flexible bool) []byte {
	if flexible {
		b = append(b, 0)
	}
	return b
}
