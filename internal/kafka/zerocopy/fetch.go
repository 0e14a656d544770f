// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Answer is a broker's answer to a fetch.
type Answer struct {
	*kmsg.FetchResponse
	memory *[]byte // the frame behind its correlation id; nil if the client has read it
}

// Fetch sends a request to a broker, once. Topics go by their names unless all have an id.
func (w *Transport) Fetch(ctx context.Context, to *kgo.Broker, req *kmsg.FetchRequest) (*Answer, error) {
	f := &fetch{versionedFetch: versionedFetch{req}, ticket: ticket(w.tickets.Add(1))}
	resp, err := w.send(ctx, to, f.ticket, f)
	if err != nil {
		return nil, err
	}
	return resp.(*response).Answer, nil
}

// Release lets a later fetch overwrite the batches of the answer. It need not be called. A nil Answer has none.
func (a *Answer) Release() {
	if a != nil && a.memory != nil {
		giveMemory(a.memory)
		*a = Answer{}
	}
}

// room gives the answer memory for n bytes, and returns it.
func (a *Answer) room(n int) []byte {
	a.memory = takeMemory(n)
	return *a.memory
}

type fetch struct {
	versionedFetch
	ticket ticket
	answer Answer // the reader of the connection sets it
}

func (f *fetch) AppendTo(dst []byte) []byte { return f.ticket.appendTo(dst) }

func (f *fetch) encode(head []byte) net.Buffers {
	const usual = 512 // bytes
	return net.Buffers{f.FetchRequest.AppendTo(append(make([]byte, 0, usual), head...))}
}

func (f *fetch) ResponseKind() kmsg.Response {
	f.answer.FetchResponse = f.FetchRequest.ResponseKind().(*kmsg.FetchResponse)
	return &response{&f.answer}
}

// A response is an Answer for the client, which reads its throttle time.
type response struct{ *Answer }

func (r *response) ReadFrom(seen []byte) error {
	if r.memory == nil {
		return r.FetchResponse.ReadFrom(seen)
	}
	frame := kbin.Reader{Src: *r.memory}
	if r.IsFlexible() {
		kmsg.SkipTags(&frame)
	}
	return r.FetchResponse.ReadFrom(frame.Src)
}
