// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
)

// A slowJoin is a connection on which the answer to a join waits while its gate is locked.
type slowJoin struct {
	net.Conn
	gate  *sync.RWMutex
	joins atomic.Bool
}

func (c *slowJoin) Write(frame []byte) (int, error) {
	if len(frame) >= 6 && kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.JoinGroup {
		c.joins.Store(true)
	}
	return c.Conn.Write(frame)
}

func (c *slowJoin) Read(b []byte) (int, error) {
	if c.joins.Load() {
		c.gate.RLock()
		defer c.gate.RUnlock()
	}
	return c.Conn.Read(b)
}

func TestAHeartbeatThatOvertakesTheAnswerToAJoinIsNoLoss(t *testing.T) {
	cfg := bundled(t)
	create(t, open(t, cfg), "t", 1, nil)
	var gate sync.RWMutex
	var warnings strings.Builder
	dial := cfg.Dialer
	cfg.Log = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return &slowJoin{Conn: conn, gate: &gate}, err
	}
	s := sitting(t, cfg, kafkaio.MemberConfig{Topics: []string{"t"}, SessionTimeout: 9 * time.Second})
	writes := func(owned int, _ []plan.Raw) bool { return owned == 1 && s.Holds() }
	s.await(t, "the lease", writes)
	func() {
		gate.Lock()
		defer gate.Unlock()
		s.Rebalance()
		s.await(t, "a heartbeat of the old generation", func(int, []plan.Raw) bool { return !s.Holds() })
	}()
	s.await(t, "the lease of the new generation", writes)
	if err := s.Leave(within(t, testkit.Patience), false); err != nil || warnings.Len() > 0 {
		t.Errorf("the member leaves with %v, and has warned:\n%s", err, &warnings)
	}
}
