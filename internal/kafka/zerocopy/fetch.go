// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Response is a broker's response to a fetch, with the buffer that holds its batches.
type Response struct {
	*kmsg.FetchResponse
	memory *[]byte // the encoded response; nil if it was read into franz-go's own buffer
}

// Fetch sends a request to a broker, without retries. Topics are sent by id if all have one, and otherwise by name.
func (w *Transport) Fetch(ctx context.Context, to *kgo.Broker, req *kmsg.FetchRequest) (*Response, error) {
	f := &fetch{versionedFetch: versionedFetch{req}, ticket: ticket(w.tickets.Add(1))}
	resp, err := w.send(ctx, to, f.ticket, f)
	if err != nil {
		return nil, err
	}
	return resp.(*clientResponse).Response, nil
}

// Release lets a later fetch reuse the memory of the response's batches. Calling it is optional. The response may be
// nil.
func (a *Response) Release() {
	if a != nil && a.memory != nil {
		releaseMemory(a.memory)
		*a = Response{}
	}
}

// allocate gives the response a buffer of n bytes, and returns it.
func (a *Response) allocate(n int) []byte {
	a.memory = takeMemory(n)
	return *a.memory
}

type fetch struct {
	versionedFetch
	ticket   ticket
	response Response // filled by the goroutine that reads the connection
}

func (f *fetch) AppendTo(dst []byte) []byte { return f.ticket.appendTo(dst) }

func (f *fetch) encode(head []byte) net.Buffers {
	const usual = 512 // bytes
	return net.Buffers{f.FetchRequest.AppendTo(append(make([]byte, 0, usual), head...))}
}

func (f *fetch) ResponseKind() kmsg.Response {
	f.response.FetchResponse = f.FetchRequest.ResponseKind().(*kmsg.FetchResponse)
	return &clientResponse{&f.response}
}

// A clientResponse is a Response as the franz-go client sees it. The client needs it to read the throttle time.
type clientResponse struct{ *Response }

func (r *clientResponse) ReadFrom(seen []byte) error {
	if r.memory == nil {
		return r.FetchResponse.ReadFrom(seen)
	}
	frame := kbin.Reader{Src: *r.memory}
	if r.IsFlexible() {
		kmsg.SkipTags(&frame)
	}
	return r.FetchResponse.ReadFrom(frame.Src)
}
