// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// slowProduces is a connection whose produce requests wait until open is closed.
type slowProduces struct {
	net.Conn
	open     chan struct{}
	requests *atomic.Int64
}

func (c slowProduces) Write(b []byte) (int, error) {
	if len(b) > 50 && b[4] == 0 && b[5] == 0 && b[7] > 0 { // with a version: a batch that is written apart begins with zeros
		<-c.open
		c.requests.Add(1)
	}
	return c.Conn.Write(b)
}

// The results of calls keep coming while the lane is full, and the worker asks after each.
func TestRecordsThatComeToAFullLaneShareABatch(t *testing.T) {
	cfg := bundled(t)
	create(t, open(t, cfg), "full", 1, nil)
	var requests atomic.Int64
	way, opened := cfg.Dialer, make(chan struct{})
	cfg.Extra = []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := way(ctx, network, address)
		return slowProduces{c, opened, &requests}, err
	}
	l, d := open(t, cfg).Producer(), kafkaio.NewDest("full", 0)
	paced, ok := l.(kafkaio.PacedProducer)
	if !ok {
		t.Skip("a lane of the client's own records is never full")
	}
	full := 0
	for range 400 {
		if err := l.Append(d, nil, bytes.Repeat([]byte("v"), 1<<10), 1, nil); err != nil {
			t.Error(err)
		}
		if paced.Full(make(chan struct{}, 1)) {
			full++
		}
	}
	close(opened)
	if err := barrier(t, l); err != nil || full < 200 || requests.Load() < 1 || requests.Load() > 2 {
		t.Errorf("%d records came to a full lane, and all took %d requests: %v", full, requests.Load(), err)
	}
}
