// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// A sessionBreaker counts incremental fetches, and gives each tenth a wrong session or epoch.
type sessionBreaker struct {
	net.Conn
	incremental *atomic.Int64
}

func (c sessionBreaker) Write(frame []byte) (int, error) {
	if len(frame) < 14 || kmsg.Key(binary.BigEndian.Uint16(frame[4:])) != kmsg.Fetch {
		return c.Conn.Write(frame)
	}
	head := 14 + binary.BigEndian.Uint16(frame[12:]) + 1
	req := kmsg.FetchRequest{Version: int16(binary.BigEndian.Uint16(frame[6:]))}
	if err := req.ReadFrom(frame[head:]); err != nil {
		return 0, err
	}
	if req.SessionEpoch > 0 {
		switch c.incremental.Add(1) % 20 {
		case 0:
			req.SessionID ^= 1
		case 10:
			req.SessionEpoch++
		}
	}
	return c.Conn.Write(req.AppendTo(slices.Clone(frame[:head])))
}

func TestAMemberReadsManyPartitionsInSessionsThatBreak(t *testing.T) { readManyPartitions(t, true) }

func TestFetchSessionsCanBeTurnedOff(t *testing.T) { readManyPartitions(t, false) }

func readManyPartitions(t *testing.T, sessions bool) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		if cfg.ByRecord {
			t.Skip("those sessions are the client's")
		}
		cfg.Group += fmt.Sprint("-sessions-", sessions)
		if !sessions {
			cfg.Extra = append(cfg.Extra, kgo.DisableFetchSessions())
		}
		topic, k, dial := cfg.Group, open(t, cfg), cfg.Dialer
		create(t, k, topic, 40, nil)
		if dial == nil {
			dial = new(net.Dialer).DialContext
		}
		var incremental atomic.Int64
		cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return sessionBreaker{conn, &incremental}, err
		}
		s := sit(t, cfg, topic, "")
		s.await(t, "all", owns(40))
		for i := range 80 {
			p := kafkaio.Partition{Topic: topic, Num: int32(i * 7 % 40)}
			if i%20 == 0 {
				s.Pause(p)
			}
			number(t, k, p, i, i+1)
			s.Resume(p)
			s.wantRead(t, fmt.Sprint(i))
		}
		if n := incremental.Load(); sessions && n < 20 || !sessions && n > 0 {
			t.Errorf("%d fetches were incremental", n)
		}
		if err := s.Leave(within(t, testkit.Patience), false); err != nil {
			t.Fatal(err)
		}
	})
}
