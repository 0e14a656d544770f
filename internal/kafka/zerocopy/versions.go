// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// From version 13 on, Fetch and Produce identify topics only by id. But a broker may offer these versions although its
// topics have no ids, as Kafka 3 does with an old inter.broker.protocol.version. This file then picks an older version.

// LastWithNames is the last version of Fetch and Produce that has topic names. A caller can cap a fetch at this version
// by setting the request's Version to it.
const LastWithNames = 12

// A Send is a method of the client that sends a request, such as Request of a broker.
type Send func(context.Context, kmsg.Request) (kmsg.Response, error)

// FetchBy sends an ordinary fetch, which uses franz-go's buffers. Topics are sent by id only if all of them have one.
func FetchBy(ctx context.Context, send Send, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	resp, err := send(ctx, versionedFetch{req})
	fetched, _ := resp.(*kmsg.FetchResponse)
	return fetched, err
}

// ProduceBy is like [FetchBy], for a produce request whose acks is not 0.
func ProduceBy(ctx context.Context, send Send, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, error) {
	resp, err := send(ctx, versionedProduce{req})
	produced, _ := resp.(*kmsg.ProduceResponse)
	return produced, err
}

type versionedFetch struct{ *kmsg.FetchRequest }

func (f versionedFetch) MaxVersion() int16 {
	if f.Version == LastWithNames || slices.ContainsFunc(f.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		return LastWithNames
	}
	return f.FetchRequest.MaxVersion()
}

// Timeout and SetTimeout implement [kmsg.TimeoutRequest], so that the client adds MaxWaitMillis to its timeout.
func (f versionedFetch) Timeout() int32 { return f.MaxWaitMillis }

func (f versionedFetch) SetTimeout(ms int32) { f.MaxWaitMillis = ms }

type versionedProduce struct{ *kmsg.ProduceRequest }

func (p versionedProduce) MaxVersion() int16 {
	if slices.ContainsFunc(p.Topics, func(t kmsg.ProduceRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		return LastWithNames
	}
	return firstIDs
}
