// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// firstBatches is the first version of Produce that carries batches of format 2. firstIDs is the first version that
	// identifies topics by id.
	firstBatches, firstIDs = 3, 13
	// minUncopied is the size from which a batch is written from its own memory. Shorter batches are copied.
	minUncopied = 4 << 10
)

// Produce sends a request to a broker, without retries. The request's Acks must not be 0. Topics are sent by id if all
// of them have one, and otherwise by name. Tagged fields are not sent. After an error, the connection may still be
// reading the batches, so their memory must not be reused.
func (w *Transport) Produce(ctx context.Context, to *kgo.Broker, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, error) {
	p := &produce{versionedProduce{req}, ticket(w.tickets.Add(1))}
	resp, err := w.send(ctx, to, p.ticket, p)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.ProduceResponse), nil
}

type produce struct {
	versionedProduce
	ticket ticket
}

func (p *produce) AppendTo(dst []byte) []byte { return p.ticket.appendTo(dst) }

// copiedBytes estimates how much of the request is encoded or copied.
func (p *produce) copiedBytes() int {
	const ofRequest, ofTopic, ofPartition = 128, 24, 10
	n := ofRequest
	for _, t := range p.Topics {
		n += ofTopic + len(t.Topic) + ofPartition*len(t.Partitions)
		for _, part := range t.Partitions {
			if len(part.Records) < minUncopied {
				n += len(part.Records)
			}
		}
	}
	return n
}

func (p *produce) encode(head []byte) (pieces net.Buffers) {
	b := append(make([]byte, 0, len(head)+p.copiedBytes()), head...)
	if p.Version < firstBatches { // too old for these batches; let the broker decide
		return net.Buffers{p.ProduceRequest.AppendTo(b)}
	}
	text, count, noTags := kbin.AppendNullableString, kbin.AppendArrayLen, []byte{}
	if p.IsFlexible() {
		text, count, noTags = kbin.AppendCompactNullableString, kbin.AppendCompactArrayLen, []byte{0}
	}
	b = count(kbin.AppendInt32(kbin.AppendInt16(text(b, p.TransactionID), p.Acks), p.TimeoutMillis), len(p.Topics))
	for _, t := range p.Topics {
		if p.Version < firstIDs {
			b = text(b, &t.Topic)
		} else {
			b = append(b, t.TopicID[:]...)
		}
		b = count(b, len(t.Partitions))
		for _, part := range t.Partitions {
			if b = count(kbin.AppendInt32(b, part.Partition), len(part.Records)); len(part.Records) < minUncopied {
				b = append(b, part.Records...)
			} else {
				pieces, b = append(pieces, b, part.Records), b[len(b):]
			}
			b = append(b, noTags...)
		}
		b = append(b, noTags...)
	}
	return append(pieces, append(b, noTags...))
}
