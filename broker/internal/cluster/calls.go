// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// registerHandlers sets up the handlers for calls from other members.
func (m *Member) registerHandlers() {
	m.setProbeReply(m.disk.Member(), m.disk.Single())
	mesh.Handle(m.Mesh, askProbe, func(context.Context, struct{}) (probeReply, error) { return *m.probed.Load(), nil })
	mesh.Handle(m.Mesh, askApplied, func(ctx context.Context, offset int64) (struct{}, error) {
		return struct{}{}, m.AwaitOffset(ctx, offset)
	})
	mesh.Handle(m.Mesh, askQuorum, func(ctx context.Context, _ struct{}) (Quorum, error) { return m.ownQuorum(ctx) })
}

// Quorum is Raft's state as its leader knows it.
type Quorum struct {
	Leader, Term uint64
	Committed    uint64 // index of the last committed entry
	Members      []quorum.Member
}

const askQuorum mesh.Method[struct{}, Quorum] = "quorum"

var errNoController = refusal.New(kerr.NotLeaderForPartition, "The cluster has no active controller at the moment.")

// Quorum asks the controller for the state of the quorum.
func (m *Member) Quorum(ctx context.Context) (Quorum, error) {
	controller, ok := m.Controller()
	if !ok || controller.ID == m.Self.ID {
		return m.ownQuorum(ctx)
	}
	q, err := mesh.Call(ctx, m.Mesh, controller.Addr, askQuorum, struct{}{}, m.session())
	if err != nil {
		return q, errNoController
	}
	return q, nil
}

func (m *Member) ownQuorum(ctx context.Context) (Quorum, error) {
	answer := make(chan Quorum, 1)
	m.post(ctx, func(n *quorum.Node, now time.Time) {
		var q Quorum
		if s := n.Status(); s.Leader == m.disk.Self.Directory {
			q.Leader, q.Term = s.Leader, s.Term
			q.Members, q.Committed = n.Members(now)
		}
		answer <- q
	})
	select {
	case q := <-answer:
		if q.Leader != 0 {
			return q, nil
		}
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
	return Quorum{}, errNoController
}
