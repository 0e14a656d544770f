// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/broker/internal/refusal"
)

const (
	// changeTimeout limits the wait for a metadata change. It is shorter than the clients' timeouts.
	changeTimeout = 15 * time.Second
	// spreadTimeout bounds the wait for other brokers to apply a change.
	spreadTimeout = time.Second
	// waitNotice is the time between two log lines about a long wait.
	waitNotice = 10 * time.Second
)

// errUnknownOutcome is returned for a change that may or may not have been committed.
var errUnknownOutcome = refusal.New(kerr.RequestTimedOut, "The controller has not confirmed the change in time. It may still take effect.")

// A proposal is a metadata change that this member has sent to the controller, and whose outcome it awaits.
type proposal struct {
	id      uint64
	outcome chan error // buffered for the single outcome
}

// publishAll publishes each metadata update of the Raft node to the metadata store, until the member stops.
func (m *Member) publishAll() {
	for {
		select {
		case <-m.arrived:
		case <-m.ctx.Done():
			return
		}
		m.mu.Lock()
		updates := m.updates
		m.updates = nil
		m.mu.Unlock()
		for _, u := range updates {
			m.logBrokers(u.Records)
			m.Meta.Publish(u.Image, u.Records)
			m.published(u)
		}
	}
}

// logBrokers logs changes of brokers, except those replayed at startup.
func (m *Member) logBrokers(records []meta.Record) {
	if !m.joined.Load() {
		return
	}
	for _, r := range records {
		switch r := r.(type) {
		case meta.Broker:
			if old, ok := m.Meta.Image().Broker(r.ID); ok && old.Directory != r.Directory {
				m.log.Warn("a broker with an empty data directory replaces another broker", "node", r.ID, "addr", r.Addr)
			}
			m.log.Info("broker changed", "node", r.ID, "epoch", r.Epoch, "addr", r.Addr, "fenced", r.Fenced, "draining", r.Draining)
		case meta.RemoveBroker:
			m.log.Info("broker removed", "node", r.ID)
		}
	}
}

// published is called after an update has been published. It wakes the goroutines that wait for new metadata. It also
// decides the pending proposal: the proposal has succeeded only if this update contains it.
func (m *Member) published(u quorum.Update) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u.Image.Offset == m.image.Offset {
		return // a snapshot with nothing new
	}
	m.image = u.Image
	close(m.moved)
	m.moved = make(chan struct{})
	switch p := m.pending; {
	case p == nil:
	case u.Records == nil:
		p.outcome <- errUnknownOutcome
	case u.Change == p.id:
		p.outcome <- nil
	default:
		p.outcome <- meta.ErrConflict
	}
	m.pending = nil
}

// Await blocks until the metadata that the broker has applied satisfies the predicate.
func (m *Member) Await(ctx context.Context, done func(*meta.Image) bool) error {
	for {
		m.mu.Lock()
		image, moved := m.image, m.moved
		m.mu.Unlock()
		if done(image) {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.ctx.Done():
			return m.Err()
		}
	}
}

// AwaitOffset blocks until the broker has applied the metadata up to an offset.
func (m *Member) AwaitOffset(ctx context.Context, offset int64) error {
	return m.Await(ctx, func(image *meta.Image) bool { return image.Offset >= offset })
}

// AwaitLogged is like [Member.Await], but periodically logs a warning. The string says what the broker is waiting for.
func (m *Member) AwaitLogged(ctx context.Context, whom string, done func(*meta.Image) bool) error {
	for {
		round, cancel := context.WithTimeout(ctx, waitNotice)
		err := m.Await(round, done)
		cancel()
		switch {
		case err == nil || m.Err() != nil:
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("wait for %s: %w", whom, err)
		}
		m.log.Warn("waiting for "+whom, "missing", m.missing(ctx))
	}
}

// Propose implements [meta.Proposer]. When it returns, the other brokers have applied the change too, unless they are
// slow.
func (m *Member) Propose(ctx context.Context, base *meta.Image, records []meta.Record) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	data, err := meta.EncodeRecords(records)
	if err != nil {
		return err
	}
	if err := m.AwaitOffset(ctx, base.Offset); err != nil {
		return errUnknownOutcome
	}
	p := &proposal{id: 1 + rand.Uint64N(1<<53), outcome: make(chan error, 1)}
	m.mu.Lock()
	if m.pending = p; m.image.Offset != base.Offset {
		m.pending = nil
		p.outcome <- meta.ErrConflict
	}
	m.mu.Unlock()
	m.post(ctx, func(n *quorum.Node, now time.Time) {
		n.Propose(now, &quorum.Change{ID: p.id, Base: base.Offset, Records: data})
	})
	select {
	case err = <-p.outcome:
	case <-m.ctx.Done():
		return errUnknownOutcome
	case <-ctx.Done():
		m.post(m.ctx, func(n *quorum.Node, now time.Time) { n.Propose(now, nil) })
		return errUnknownOutcome
	}
	if err == nil {
		m.Spread(ctx)
	}
	return err
}

const askApplied mesh.Method[int64, struct{}] = "applied"

// Spread blocks until all unfenced brokers have caught up with this broker's metadata, for at most spreadTimeout.
func (m *Member) Spread(ctx context.Context) {
	image := m.Meta.Image()
	var wg sync.WaitGroup
	for b := range image.Brokers.All() {
		if b.ID != m.Self.ID && !b.Fenced {
			wg.Go(func() { _, _ = mesh.Call(ctx, m.Mesh, b.Addr, askApplied, image.Offset, spreadTimeout) })
		}
	}
	wg.Wait()
}
