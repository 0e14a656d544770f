// SPDX-License-Identifier: Apache-2.0

// Package group distributes tasks over workers with Kafka's classic group protocol. Each worker reports the tasks that
// it could run and the tasks that it holds, and the group leader assigns them. A rebalance stops only the tasks that
// move.
//
// Workers are static members (KIP-345), so a worker that restarts after a crash gets its tasks back immediately.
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

// ErrReplaced means that another process has joined with the worker's id.
var ErrReplaced = errors.New("another process with the same id has replaced this worker")

// A Share is a worker's assignment from one rebalance.
type Share struct {
	Tasks   []Task   `json:"tasks"`
	Workers []string `json:"workers"` // all members
	Answers string   `json:"answers"` // the Nonce of the join request that this share answers
}

// joining is the metadata in a member's join request.
type joining struct {
	Claim
	Worker string `json:"worker"`
	Nonce  string `json:"nonce"` // random, because the coordinator rebalances only if the metadata changes
}

// A Member is a worker in its group.
type Member struct {
	Client        *kgo.Client
	Group, Worker string
	Session       time.Duration
	Log           *slog.Logger
	// Claim returns the tasks that the worker could run and the tasks that it holds. It is called at each heartbeat.
	Claim func() Claim
	// Joining is called before each join, so that the worker can bring its claim up to date.
	Joining func(ctx context.Context)
	// Told is called with each new share. It is called with the zero Share if the group may have removed the worker. It
	// must not block.
	Told func(Share)
	// Wake triggers a check of the claim before the next heartbeat is due.
	Wake <-chan struct{}

	id         string
	generation int32
	confirmed  time.Time // start time of the last request that confirmed membership
}

// Run participates in the group until ctx ends or a non-retriable error occurs.
func (m *Member) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := m.round(ctx)
		_, rejected := errors.AsType[*kerr.Error](err)
		switch {
		case err == nil, errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.MemberIDRequired):
		case errors.Is(err, kerr.FencedInstanceID):
			return fmt.Errorf("%w %q", ErrReplaced, m.Worker)
		case errors.Is(err, kerr.UnknownMemberID):
			m.id = ""
			m.lose(err)
		case rejected && !kerr.IsRetriable(err):
			return fmt.Errorf("join group %s: %w", m.Group, clientconfig.Needs("READ", err))
		case ctx.Err() == nil:
			if time.Since(m.confirmed) > m.Session {
				m.lose(err)
			}
			_ = backoff.Sleep(ctx, heartbeat) // the loop checks ctx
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

// round joins the group, and sends heartbeats until a rebalance is needed.
func (m *Member) round(ctx context.Context) error {
	metadata, share, err := m.join(ctx)
	if err != nil {
		return err
	}
	m.confirmed = time.Now()
	m.Told(share)
	// The share was computed for the previous process with this worker's id, so join again.
	if share.Answers != metadata.Nonce {
		return nil
	}
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for !outdates(m.Claim(), metadata.Claim) {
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

// outdates reports whether the claim has changed since the join in a way that could change the assignment.
func outdates(now, joined Claim) bool {
	return !slices.Equal(now.Offers, joined.Offers) || slices.ContainsFunc(joined.Holds, func(t Task) bool {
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

func (m *Member) join(ctx context.Context) (metadata joining, share Share, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*m.Session)
	defer cancel()
	m.Joining(ctx)
	metadata = joining{m.Claim(), m.Worker, rand.Text()}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = m.Group, m.id, &m.Worker, connectstatus.ProtocolType
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(2*m.Session.Milliseconds())
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: encode(metadata)}}
	joined, err := req.RequestWith(ctx, m.Client)
	if err != nil {
		return metadata, share, err
	}
	if err = kerr.ErrorForCode(joined.ErrorCode); err == nil || errors.Is(err, kerr.MemberIDRequired) {
		m.id, m.generation = joined.MemberID, joined.Generation
	}
	if err == nil {
		share, err = m.sync(ctx, joined)
	}
	return metadata, share, err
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

// assignments computes the shares of all members. Only the leader calls it.
func assignments(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	metadata, claims := make([]joining, len(members)), map[string]Claim{}
	for i, member := range members {
		if json.Unmarshal(member.ProtocolMetadata, &metadata[i]) == nil && metadata[i].Worker != "" {
			claims[metadata[i].Worker] = metadata[i].Claim
		}
	}
	assigned, workers := assign(claims), slices.Sorted(maps.Keys(claims))
	for i, member := range members {
		share := Share{assigned[metadata[i].Worker], workers, metadata[i].Nonce}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID, MemberAssignment: encode(share)})
	}
	return all
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // strings and numbers always encode
	return text
}

// Leave leaves the group, so that other workers can take the tasks immediately. Call it after Run returns.
func (m *Member) Leave(ctx context.Context) {
	Leave(ctx, m.Client, m.Group, m.id, m.Worker)
}

// Leave removes a static member from a group, unless another member has replaced it. The member id is "" if the join
// request has had no response yet. Errors are ignored, because the member's session will expire anyway.
func Leave(ctx context.Context, cl *kgo.Client, group, member, instance string) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = group, member
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: &instance}}
	_, _ = req.RequestWith(ctx, cl)
}
