// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// request sends a request and returns the result for each of its partitions.
func (f *fetcher) request(ctx context.Context, session *fetchstate.Session, r *fetchstate.Request) ([]*fetchstate.Result, error) {
	client := f.kafka.main // this client looks up the leaders, so it knows the brokers' addresses
	if r.Conn.Second {
		client = f.client
	}
	broker := client.Broker(int(r.Conn.Node))
	switch r.Kind {
	case fetchstate.EpochEnds:
		resp, err := r.EpochRequest().RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		return r.EpochResults(resp), nil
	case fetchstate.Fetch:
		results, err := f.fetch(ctx, broker, session, r)
		if errors.Is(err, fetchstate.ErrSessionLost) {
			f.kafka.cfg.Log.Debug("the fetch session was lost: sending a full fetch", "node", r.Conn.Node, "err", err)
			return f.fetch(ctx, broker, session, r)
		}
		return results, err
	default:
		return nil, errors.New("no request to send")
	}
}

// fetch sends a Fetch request. It also measures how much memory the batches take once decoded, to size later requests.
func (f *fetcher) fetch(ctx context.Context, broker *kgo.Broker, session *fetchstate.Session, r *fetchstate.Request) ([]*fetchstate.Result, error) {
	all, part := f.size.bounds()
	if r.Bound(part, f.size.maxPart) && f.room != nil {
		all = f.size.within(f.room()/2, part, all) // half the free memory: the previous response may still need the rest
	}
	req := session.Request(r, part)
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(r.Wait(f.maxWait).Milliseconds()), f.minWant, all
	r.MaxBytes = all
	resp, buffer, err := f.send(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	defer buffer.Return()
	unpacking := f.decoder.codecs.Fetch()
	return session.Results(r, resp, func(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
		got, err := f.decoder.decode(unpacking, p, offset, rp, buffer)
		if err == nil && got.Stored > 0 {
			f.size.add(got.Stored, got.Memory)
		}
		return got, err
	})
}

// send sends a Fetch request and reads the response into a pooled buffer, bypassing franz-go's I/O. If the user has
// installed a hook that counts the client's bytes, the request goes through franz-go, and the returned buffer is nil.
func (f *fetcher) send(ctx context.Context, broker *kgo.Broker, req *kmsg.FetchRequest) (*kmsg.FetchResponse, *batch.FetchBuffer, error) {
	if f.counted {
		resp, err := zerocopy.FetchBy(ctx, broker.Request, req)
		return resp, nil, err
	}
	answer, err := f.kafka.guard.transport.Fetch(ctx, broker, req)
	if err != nil {
		return nil, nil, err
	}
	return answer.FetchResponse, batch.NewFetchBuffer(answer.Release), nil
}

// countsBytes reports whether h is a user's hook that observes the sizes of requests or responses.
func countsBytes(h kgo.Hook) bool {
	switch h.(type) {
	case *reachability:
	case kgo.HookBrokerRead, kgo.HookBrokerWrite, kgo.HookBrokerE2E:
		return true
	}
	return false
}
