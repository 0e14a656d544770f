// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// erring is a connection that puts UNKNOWN_SERVER_ERROR into the response to one request, which the broker has carried out.
type erring struct {
	net.Conn
	key    *atomic.Int32 // of that request; -1: none
	place  int           // of the error code in the frame; if negative, from its end
	wanted atomic.Int64  // its correlation id plus 1
	frame  []byte        // what the client has not read yet
}

func (c *erring) Write(b []byte) (int, error) {
	if len(b) >= 12 && c.key.CompareAndSwap(int32(binary.BigEndian.Uint16(b[4:])), -1) {
		c.wanted.Store(int64(binary.BigEndian.Uint32(b[8:])) + 1)
	}
	return c.Conn.Write(b)
}

func (c *erring) Read(b []byte) (int, error) {
	if len(c.frame) == 0 {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(c.Conn, frame); err != nil {
			return 0, err
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
			return 0, err
		}
		if int64(binary.BigEndian.Uint32(frame[4:]))+1 == c.wanted.Load() {
			binary.BigEndian.PutUint16(frame[(c.place+len(frame))%len(frame):], uint16(kerr.UnknownServerError.Code))
		}
		c.frame = frame
	}
	n := copy(b, c.frame)
	c.frame = c.frame[n:]
	return n, nil
}

func TestAfterAnUnknownServerErrorTheNextLaneFindsWhatWasCommitted(t *testing.T) {
	for _, tt := range []struct {
		key       kmsg.Key
		place     int
		committed int64
	}{
		{kmsg.TxnOffsetCommit, -5, 0}, // before the tags of partition, topic and response
		{kmsg.EndTxn, 13, 7},          // after the header and the throttle time
	} {
		t.Run(tt.key.Name(), func(t *testing.T) {
			cfg := bundled(t)
			var key atomic.Int32
			key.Store(int32(tt.key))
			dial := cfg.Dialer
			cfg.Transactions, cfg.Dialer = true, func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return &erring{Conn: conn, key: &key, place: tt.place}, err
			}
			create(t, open(t, cfg), "in", 1, nil)
			m := sit(t, cfg, "in", "")
			m.await(t, "the partition", owns(1))
			ctx, in := within(t, testkit.Patience), kafkaio.Partition{Topic: "in"}
			l := m.k.TransactionalProducer("id-0")
			l.Cut()
			err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{in: {Offset: 7, Epoch: -1}})
			if !errors.Is(err, kerr.UnknownServerError) || !kafkaio.Renewable(err) {
				t.Fatalf("got %v, want a renewable UNKNOWN_SERVER_ERROR", err)
			}
			if err := m.k.TransactionalProducer("id-0").Begin(ctx); err != nil {
				t.Fatal(err)
			}
			if at, err := m.k.Committed(ctx, []kafkaio.Partition{in}); err != nil || at[in].Offset != tt.committed {
				t.Errorf("committed: %v (%v), want %d", at, err, tt.committed)
			}
		})
	}
	if kafkaio.Renewable(kerr.UnknownServerError) {
		t.Error("it is renewable outside of a transaction, where the records would be written twice")
	}
}
