// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// InitProducerID gives a transactional id to the requesting producer, and fences the previous owner.
func (c *Coordinator) InitProducerID(ctx context.Context, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = none, none
	e := initEvent{
		id: *req.TransactionalID, timeout: time.Duration(req.TransactionTimeoutMillis) * time.Millisecond,
		expected: producer{req.ProducerID, req.ProducerEpoch},
	}
	if req.Version < 3 {
		e.expected = noProducer
	}
	if e.timeout <= 0 || e.timeout > c.cfg.MaxTimeout {
		resp.ErrorCode = errInvalidTxnTimeout
		return resp
	}
	a := c.askWithID(ctx, e.id, func(t token, newID int64) event {
		e.token, e.newID = t, newID
		return e
	})
	resp.ErrorCode = a.code
	if a.code == errNone {
		resp.ProducerID, resp.ProducerEpoch = a.next.id, a.next.epoch
	}
	return resp
}

// EndTxn commits or aborts the open transaction of an id. When it returns, the outcome is final and, unless a disk
// error delays the markers, visible to readers.
func (c *Coordinator) EndTxn(ctx context.Context, req *kmsg.EndTxnRequest) *kmsg.EndTxnResponse {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = none, none
	if req.TransactionalID == "" {
		resp.ErrorCode = errInvalidRequest
		return resp
	}
	e := endEvent{version: req.Version, id: req.TransactionalID, by: producer{req.ProducerID, req.ProducerEpoch}, commit: req.Commit}
	a := c.askWithID(ctx, e.id, func(t token, newID int64) event {
		e.token, e.newID = t, newID
		return e
	})
	resp.ErrorCode = a.code
	if a.code == errNone {
		resp.ProducerID, resp.ProducerEpoch = a.next.id, a.next.epoch
	}
	return resp
}

// askWithID sends an event that may need a new producer id. Most events do not, so askWithID allocates an id only if
// the state machine replies with needID, and then sends the event again.
func (c *Coordinator) askWithID(ctx context.Context, id string, make func(t token, newID int64) event) producerReply {
	newID := int64(0)
	for {
		a := c.ask(ctx, id, func(t token) event { return make(t, newID) })
		if a.Code != 0 {
			return producerReply{code: a.Code}
		}
		if e, ok := a.Body.(producerReply); ok {
			return e
		}
		var err error
		if newID, err = c.cfg.NewProducerID(ctx); err != nil {
			c.cfg.Logger.Error("new producer id", "err", err)
			return producerReply{code: errCoordinatorNotAvailable} // retriable, because the cause may be a full disk
		}
	}
}

// Add adds partitions to a transaction or, if verify is set, checks that they are already part of it. version is the
// client's transaction version. Add returns an error code per partition.
func (c *Coordinator) Add(ctx context.Context, id string, producerID int64, epoch int16, partitions []Partition, version int16, verify bool) []int16 {
	e := addEvent{id: id, by: producer{producerID, epoch}, partitions: partitions, version: version, verify: verify}
	if id == "" {
		return e.all(errInvalidRequest)
	}
	a := c.ask(ctx, id, func(t token) event {
		e.token = t
		return e
	})
	if a.Code != 0 {
		return e.all(a.Code)
	}
	return a.Body.([]int16)
}

// DescribeTransactions describes transactional ids. Each id gets its own error code.
func (c *Coordinator) DescribeTransactions(ctx context.Context, req *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{}
	for _, id := range req.TransactionalIDs {
		a := machine.Answer{Code: errInvalidRequest}
		if id != "" {
			a = c.ask(ctx, id, func(t token) event { return describeEvent{t, id} })
		}
		d, ok := a.Body.(kmsg.DescribeTransactionsResponseTransactionState)
		if !ok {
			d = kmsg.NewDescribeTransactionsResponseTransactionState()
			d.TransactionalID, d.ErrorCode = id, a.Code
		}
		resp.TransactionStates = append(resp.TransactionStates, d)
	}
	return resp
}

// ListTransactions lists the transactional ids in sorted order. It fails if any partition is still loading, because a
// client would mistake a partial list for a complete one.
func (c *Coordinator) ListTransactions(ctx context.Context, req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	resp := NoTransactions(req)
	e := listEvent{producers: req.ProducerIDFilters, open: -1}
	if req.Version >= 1 && req.DurationFilterMillis >= 0 {
		e.open = time.Duration(req.DurationFilterMillis) * time.Millisecond
	}
	for _, s := range req.StateFilters {
		if !slices.Contains(resp.UnknownStateFilters, s) {
			e.states = append(e.states, s)
		}
	}
	if len(req.StateFilters) > 0 && len(e.states) == 0 {
		return resp
	}
	if p := req.TransactionalIDPattern; req.Version >= 2 && p != nil && *p != "" {
		var err error
		if e.pattern, err = regexp.Compile("^(?:" + *p + ")$"); err != nil {
			resp.ErrorCode = errInvalidRegularExpression
			return resp
		}
	}
	return c.list(ctx, e, resp)
}

// NoTransactions returns the response to req for a broker without transactions.
func NoTransactions(req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{}
	for _, s := range req.StateFilters {
		if !slices.Contains(stateNames[:], s) && !slices.Contains(otherStates[:], s) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, s)
		}
	}
	return resp
}

func (c *Coordinator) list(ctx context.Context, e listEvent, resp *kmsg.ListTransactionsResponse) *kmsg.ListTransactionsResponse {
	calls := make([]*machine.Call, c.machines.Len())
	for p := range c.machines.Len() {
		calls[p] = c.machines.Ask(ctx, p, func(t token) machine.Event {
			e := e // copy it, because the machines run this function concurrently
			e.token = t
			return e
		})
	}
	for _, q := range calls {
		a := q.Wait(ctx)
		if a.Code == machine.CodeNotCoordinator {
			continue
		}
		if a.Code != 0 {
			resp.ErrorCode, resp.TransactionStates = a.Code, nil
			return resp
		}
		resp.TransactionStates = append(resp.TransactionStates, a.Body.([]kmsg.ListTransactionsResponseTransactionState)...)
	}
	slices.SortFunc(resp.TransactionStates, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
		return cmp.Compare(a.TransactionalID, b.TransactionalID)
	})
	return resp
}
