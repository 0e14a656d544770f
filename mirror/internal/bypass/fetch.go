// SPDX-License-Identifier: Apache-2.0

package bypass

import (
	"context"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Answer is a broker's answer to a fetch.
type Answer struct {
	*kmsg.FetchResponse
	memory *[]byte // the frame behind its correlation id; nil if the client has read it
}

// memories holds the memory of released answers.
var memories sync.Pool

// FetchFrom sends a request to a broker, once. Its time to wait counts against the client's RequestTimeoutOverhead.
func (c *Client) FetchFrom(ctx context.Context, node int32, req *kmsg.FetchRequest) (*Answer, error) {
	f := &fetch{FetchRequest: req, ticket: ticket(c.tickets.Add(1))}
	resp, err := c.send(ctx, node, f.ticket, f)
	if err != nil {
		return nil, err
	}
	return resp.(*response).Answer, nil
}

// Release lets a later fetch overwrite the batches of the answer. It need not be called. A nil Answer has none.
func (a *Answer) Release() {
	if a != nil && a.memory != nil {
		memories.Put(a.memory)
		*a = Answer{}
	}
}

// room gives the answer memory for n bytes, and returns it.
func (a *Answer) room(n int) []byte {
	if a.memory, _ = memories.Get().(*[]byte); a.memory == nil || cap(*a.memory) < n {
		a.memory = new(make([]byte, n+n/8)) // the next answer may be a little longer
	}
	*a.memory = (*a.memory)[:n]
	return *a.memory
}

type fetch struct {
	*kmsg.FetchRequest
	ticket ticket
	answer Answer // the reader of the connection sets it
}

func (f *fetch) AppendTo(dst []byte) []byte { return f.ticket.appendTo(dst) }

func (f *fetch) body() net.Buffers { return net.Buffers{f.FetchRequest.AppendTo(nil)} }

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
