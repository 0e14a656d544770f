// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// The calls between the coordinator of a transaction and the leaders of its partitions, in a cluster.
const (
	callWork    mesh.Method[txnWork, []int64]  = "transaction work"
	callTickets mesh.Method[txnWork, []ticket] = "transaction tickets"
	callAdd     mesh.Method[Addition, []int16] = "transaction add"
)

// leaderTimeout is how long a coordinator tries to reach the leaders before it responds to its client.
const leaderTimeout = 15 * time.Second

var leaderBackoff = backoff.Exponential{First: loadPause, Max: 200 * time.Millisecond}

// HandleCalls registers the handlers for the transaction calls of other brokers. Each handler first waits until this
// broker's metadata is as new as the caller's. If a topic is still unknown then, it has been deleted.
func (ts *Transactions) HandleCalls() {
	l := ts.logs
	mesh.Handle(l.Cluster.Mesh, callWork, func(ctx context.Context, w txnWork) ([]int64, error) {
		if err := l.Cluster.AwaitOffset(ctx, w.Known); err != nil {
			return nil, err
		}
		return l.work(ctx, w)
	})
	mesh.Handle(l.Cluster.Mesh, callTickets, func(ctx context.Context, w txnWork) ([]ticket, error) {
		err := l.Cluster.AwaitOffset(ctx, w.Known)
		return l.tickets(&w), err
	})
	mesh.Handle(l.Cluster.Mesh, callAdd, func(ctx context.Context, a Addition) ([]int16, error) {
		if err := l.Cluster.AwaitOffset(ctx, a.Known); err != nil {
			return nil, err
		}
		return ts.Add(ctx, a), nil
	})
}

// call calls a method on another broker, with the timeout [Store.CallTimeout].
func call[Q, A any](ctx context.Context, l *txnLogs, node int32, method mesh.Method[Q, A], request Q) (none A, _ error) {
	other, ok := l.Meta.Image().Broker(node)
	if !ok {
		return none, kerr.LeaderNotAvailable
	}
	return mesh.Call(ctx, l.Cluster.Mesh, other.Addr, method, request, l.CallTimeout)
}

// AddAtCoordinator runs [Transactions.Add] on the broker that coordinates the transaction.
func (ts *Transactions) AddAtCoordinator(ctx context.Context, a Addition) []int16 {
	l := ts.logs
	if l.Cluster == nil {
		return ts.Add(ctx, a)
	}
	var codes []int16
	if leader := CoordinatorOf(l.Topics, TransactionsTopic, string(a.ID)); leader == l.NodeID {
		codes = ts.Add(ctx, a)
	} else {
		a.Known = l.Meta.Image().Offset
		codes, _ = call(ctx, l, leader, callAdd, a)
	}
	if len(codes) != len(a.Partitions) || slices.Contains(codes, kerr.NotCoordinator.Code) {
		return slices.Repeat([]int16{kerr.CoordinatorNotAvailable.Code}, len(a.Partitions))
	}
	return codes
}

// atLeaders runs w on the leader of each partition, and retries when a leader changes. It returns the end offsets, as
// [txnLogs.work] does.
func (l *txnLogs) atLeaders(ctx context.Context, w txnWork) ([]int64, error) {
	if l.Cluster == nil {
		return l.work(ctx, w)
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	ends, errs := make([]int64, len(w.Places)), slices.Repeat([]error{topics.ErrNotLeader}, len(w.Places))
	for try := 1; ; try++ {
		byLeader := make(map[int32][]int) // by leader, the indexes in w.Places of the unfinished partitions
		for i, p := range w.Places {
			if part := l.find(p.Partition); errs[i] != nil && part != nil {
				byLeader[part.Leader] = append(byLeader[part.Leader], i)
			} else if errs[i] != nil {
				ends[i], errs[i] = -1, nil
			}
		}
		var wg sync.WaitGroup
		for leader, indexes := range byLeader {
			wg.Go(func() { l.atLeader(ctx, leader, w, indexes, ends, errs) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err == nil || !machine.Pause(ctx, leaderBackoff.Delay(try)) {
			return ends, err
		}
	}
}

// atLeader runs w on one broker, for the elements of w.Places at the given indexes. It stores the results in ends and
// errs.
func (l *txnLogs) atLeader(ctx context.Context, leader int32, w txnWork, indexes []int, ends []int64, errs []error) {
	some := txnWork{Marker: w.Marker, Known: l.Meta.Image().Offset}
	for _, i := range indexes {
		some.Places = append(some.Places, w.Places[i])
	}
	got, err := l.workAt(ctx, leader, some)
	for j, i := range indexes {
		if errs[i] = err; err == nil {
			ends[i] = got[j]
		}
	}
}

// workAt runs w on one broker.
//
// A call that has timed out may still arrive after its retry has succeeded, and its marker could then end the
// producer's next transaction. Usually the offset in [txn.Place.Before] prevents that. If the offset is not set, workAt
// first fetches a [ticket] for each partition and sends the tickets with the marker.
func (l *txnLogs) workAt(ctx context.Context, node int32, w txnWork) (_ []int64, err error) {
	if node == l.NodeID {
		return l.work(ctx, w)
	}
	if w.Marker != nil && slices.ContainsFunc(w.Places, func(p txn.Place) bool { return p.Before == 0 }) {
		if w.Tickets, err = call(ctx, l, node, callTickets, w); err != nil {
			return nil, err
		}
	}
	return call(ctx, l, node, callWork, w)
}

// A ticket guards a marker against arriving late. It is valid until the partition gets another marker of the same
// producer, or a new leader epoch.
type ticket struct {
	LeaderEpoch int32
	Ticket      uint32
}

func (l *txnLogs) tickets(w *txnWork) []ticket {
	all := make([]ticket, len(w.Places))
	for i, p := range w.Places {
		if all[i].LeaderEpoch = -1; w.Marker == nil {
			continue
		}
		if part := l.find(p.Partition); part != nil && part.Leads() {
			all[i] = ticket{part.Epoch, part.Log.Ticket(w.Marker.ProducerID)}
		}
	}
	return all
}
