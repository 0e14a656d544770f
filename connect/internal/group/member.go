// SPDX-License-Identifier: Apache-2.0

// Package group spreads tasks over workers, by Kafka's classic group protocol. Each worker claims the tasks that it
// could run and those that it holds, and the group's leader deals them. A rebalance stops only the tasks that move.
//
// Workers are static members (KIP-345): one that starts again after a crash has its tasks back at once.
package group

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	protocol  = "deal-1"
	heartbeat = 500 * time.Millisecond
)

// ErrReplaced says that another process has joined under the worker's id.
var ErrReplaced = errors.New("another process with the same id has replaced this worker")

// A Share is a worker's result of a round.
type Share struct {
	Tasks   []Task   `json:"tasks"`
	Workers []string `json:"workers"` // all members
	Answers string   `json:"answers"` // the Nonce of the join that it was dealt for
}

// joining is a member's metadata.
type joining struct {
	Claim
	Worker string `json:"worker"`
	Nonce  string `json:"nonce"` // a coordinator begins a round only for metadata that has changed
}

// A Member is a worker in its group.
type Member struct {
	Client        *kgo.Client
	Group, Worker string
	Session       time.Duration
	Log           *slog.Logger
	// Claim returns what the worker would say now. It is asked at each heartbeat.
	Claim func() Claim
	// Joining is called before each join, so that the worker can bring its claim up to date.
	Joining func(ctx context.Context)
	// Told is called with each share, and with the zero Share if the group may have dropped the worker. It must not block.
	Told func(Share)
	// Wake has the claim looked at before the next heartbeat is due.
	Wake <-chan struct{}

	id         string
	generation int32
	confirmed  time.Time // when the last request began that the group has answered as to a member
}

// Run takes part in the group until ctx ends, or until an error that no retry mends.
func (m *Member) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := m.round(ctx)
		_, refused := errors.AsType[*kerr.Error](err)
		switch {
		case err == nil, errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.MemberIDRequired):
		case errors.Is(err, kerr.FencedInstanceID):
			return fmt.Errorf("%w %q", ErrReplaced, m.Worker)
		case errors.Is(err, kerr.UnknownMemberID):
			m.id = ""
			m.lose(err)
		case refused && !kerr.IsRetriable(err):
			return fmt.Errorf("join group %s: %w", m.Group, clientconfig.Needs("READ", err))
		case ctx.Err() == nil:
			if time.Since(m.confirmed) > m.Session {
				m.lose(err)
			}
			_ = backoff.Sleep(ctx, heartbeat) // the loop looks at ctx
		}
	}
	return nil
}

func (m *Member) lose(cause error) {
	if !m.confirmed.IsZero() {
		m.Log.Warn("the worker was removed from its group and is stopping its tasks", "err", cause)
	}
	m.confirmed = time.Time{}
	m.Told(Share{})
}

// round joins, and sends heartbeats until the next round is needed.
func (m *Member) round(ctx context.Context) error {
	said, share, err := m.join(ctx)
	if err != nil {
		return err
	}
	m.confirmed = time.Now()
	m.Told(share)
	if share.Answers != said.Nonce { // a restarted member has got the share of its predecessor
		return nil
	}
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for !outdates(m.Claim(), said.Claim) {
		select {
		case <-ctx.Done():
			return nil
		case <-m.Wake:
		case <-tick.C:
			if err := m.beat(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// outdates reports whether a new round could deal otherwise than the one for which a worker said something.
func outdates(now, said Claim) bool {
	return !slices.Equal(now.Offers, said.Offers) || slices.ContainsFunc(said.Holds, func(t Task) bool {
		_, still := slices.BinarySearchFunc(now.Holds, t, Task.Compare)
		return !still
	})
}

func (m *Member) beat(ctx context.Context) error {
	began := time.Now()
	ctx, cancel := context.WithDeadline(ctx, m.confirmed.Add(m.Session))
	defer cancel()
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.Group, m.id, &m.Worker, m.generation
	resp, err := req.RequestWith(ctx, m.Client)
	if err != nil {
		return err
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err == nil || errors.Is(err, kerr.RebalanceInProgress) {
		m.confirmed = began
	}
	return err
}

func (m *Member) join(ctx context.Context) (said joining, share Share, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*m.Session)
	defer cancel()
	m.Joining(ctx)
	said = joining{m.Claim(), m.Worker, rand.Text()}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = m.Group, m.id, &m.Worker, connectstatus.ProtocolType
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(2*m.Session.Milliseconds())
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: encode(said)}}
	joined, err := req.RequestWith(ctx, m.Client)
	if err != nil {
		return said, share, err
	}
	if err = kerr.ErrorForCode(joined.ErrorCode); err == nil || errors.Is(err, kerr.MemberIDRequired) {
		m.id, m.generation = joined.MemberID, joined.Generation
	}
	if err == nil {
		share, err = m.sync(ctx, joined)
	}
	return said, share, err
}

func (m *Member) sync(ctx context.Context, joined *kmsg.JoinGroupResponse) (share Share, err error) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.Group, m.id, &m.Worker, m.generation
	req.ProtocolType, req.Protocol = new(connectstatus.ProtocolType), new(protocol)
	if joined.LeaderID == m.id && !joined.SkipAssignment {
		req.GroupAssignment = assignments(joined.Members)
	}
	resp, err := req.RequestWith(ctx, m.Client)
	if err != nil {
		return share, err
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err == nil && len(resp.MemberAssignment) > 0 {
		err = json.Unmarshal(resp.MemberAssignment, &share)
	}
	return share, err
}

// assignments is the leader's part.
func assignments(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	said, claims := make([]joining, len(members)), map[string]Claim{}
	for i, member := range members {
		if json.Unmarshal(member.ProtocolMetadata, &said[i]) == nil && said[i].Worker != "" {
			claims[said[i].Worker] = said[i].Claim
		}
	}
	dealt, workers := deal(claims), slices.Sorted(maps.Keys(claims))
	for i, member := range members {
		share := Share{dealt[said[i].Worker], workers, said[i].Nonce}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID, MemberAssignment: encode(share)})
	}
	return all
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // strings and numbers always encode
	return text
}

// Leave lets the others take the tasks at once. It is called after Run.
func (m *Member) Leave(ctx context.Context) {
	Leave(ctx, m.Client, m.Group, m.id, m.Worker)
}

// Leave takes a static member out of a group, unless another has replaced it. member is "" if its join was not
// answered yet. If the request fails, its session ends later.
func Leave(ctx context.Context, cl *kgo.Client, group, member, instance string) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = group, member
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: &instance}}
	_, _ = req.RequestWith(ctx, cl)
}
