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

// request sends a request and returns the broker's answers to it.
func (f *fetcher) request(ctx context.Context, session *fetchstate.Session, r *fetchstate.Request) ([]*fetchstate.Answer, error) {
	client := f.link.main // it looks the leaders up, and so knows the addresses of brokers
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
		return r.EpochAnswers(resp), nil
	case fetchstate.Fetch:
		answers, err := f.fetch(ctx, broker, session, r)
		if errors.Is(err, fetchstate.ErrSessionLost) {
			f.link.cfg.Log.Debug("a fetch names all its partitions again", "node", r.Conn.Node, "err", err)
			return f.fetch(ctx, broker, session, r)
		}
		return answers, err
	default:
		return nil, errors.New("nothing to ask")
	}
}

// fetch is request for a fetch. It measures how much the batches grow.
func (f *fetcher) fetch(ctx context.Context, broker *kgo.Broker, session *fetchstate.Session, r *fetchstate.Request) ([]*fetchstate.Answer, error) {
	all, part := f.size.bounds()
	if r.Bound(part, f.size.mostPart) && f.room != nil {
		all = f.size.within(f.room()/2, part, all) // the answer before it may not be polled yet
	}
	req := session.Request(r, part)
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(r.Wait(f.maxWait).Milliseconds()), f.minWant, all
	r.MaxBytes = all
	resp, loan, err := f.send(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	defer loan.Return()
	unpacking := f.decoder.codecs.Fetch()
	return session.Answers(r, resp, func(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
		got, err := f.decoder.decode(unpacking, p, offset, rp, loan)
		if err == nil && got.Stored > 0 {
			f.size.add(got.Stored, got.Memory)
		}
		return got, err
	})
}

// send sends a fetch, and returns the answer in lent memory, unless a hook of the user's counts the client's bytes.
func (f *fetcher) send(ctx context.Context, broker *kgo.Broker, req *kmsg.FetchRequest) (*kmsg.FetchResponse, *batch.FetchBuffer, error) {
	if f.counted {
		resp, err := zerocopy.FetchBy(ctx, broker.Request, req)
		return resp, nil, err
	}
	answer, err := f.link.guard.way.Fetch(ctx, broker, req)
	if err != nil {
		return nil, nil, err
	}
	return answer.FetchResponse, batch.NewFetchBuffer(answer.Release), nil
}

// countsBytes reports whether a hook of the user's is told the bytes of requests or answers.
func countsBytes(h kgo.Hook) bool {
	switch h.(type) {
	case *reach:
	case kgo.HookBrokerRead, kgo.HookBrokerWrite, kgo.HookBrokerE2E:
		return true
	}
	return false
}
