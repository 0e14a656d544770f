// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A describeEvent asks for the state of one transactional id. Its reply is a
// kmsg.DescribeTransactionsResponseTransactionState.
type describeEvent struct {
	token token
	id    string
}

func (e describeEvent) apply(c *core) {
	d := kmsg.NewDescribeTransactionsResponseTransactionState()
	d.TransactionalID = e.id
	t := c.byID[e.id]
	if t == nil {
		d.ErrorCode = errTransactionalIDNotFound
		c.reply(nil, e.token, d)
		return
	}
	d.State, d.TimeoutMillis = t.state.String(), int32(t.timeout.Milliseconds())
	d.ProducerID, d.ProducerEpoch, d.StartTimestamp = t.owner.id, t.owner.epoch, t.started
	for _, p := range t.sorted() {
		if n := len(d.Topics); n == 0 || d.Topics[n-1].Topic != p.Topic {
			dt := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			dt.Topic = p.Topic
			d.Topics = append(d.Topics, dt)
		}
		dt := &d.Topics[len(d.Topics)-1]
		dt.Partitions = append(dt.Partitions, p.Index)
	}
	c.reply(t, e.token, d)
}

// A listEvent asks for the transactional ids in one partition of __transaction_state that match its filters. Its reply
// is a []kmsg.ListTransactionsResponseTransactionState sorted by id.
type listEvent struct {
	token     token
	states    []string // none: all
	producers []int64  // none: all
	open      time.Duration
	pattern   *regexp.Regexp // nil: all
}

func (e listEvent) apply(c *core) {
	list := []kmsg.ListTransactionsResponseTransactionState{}
	for _, id := range slices.Sorted(maps.Keys(c.byID)) {
		t := c.byID[id]
		switch {
		case len(e.states) > 0 && !slices.Contains(e.states, t.state.String()),
			len(e.producers) > 0 && !slices.Contains(e.producers, t.owner.id),
			e.open >= 0 && (t.state.complete() || c.now.Sub(time.UnixMilli(t.started)) <= e.open),
			e.pattern != nil && !e.pattern.MatchString(id):
			continue
		}
		l := kmsg.NewListTransactionsResponseTransactionState()
		l.TransactionalID, l.ProducerID, l.TransactionState = id, t.owner.id, t.state.String()
		list = append(list, l)
	}
	c.reply(nil, e.token, list)
}

// An ownsEvent carries the open transactions that were found in the partitions' logs. Its reply has the indexes of
// those that this state machine also knows as open or ending.
type ownsEvent struct {
	token token
	found []Open
}

func (e ownsEvent) apply(c *core) {
	byProducer := make(map[int64]*transaction)
	for _, t := range c.byID {
		if t.state == Ongoing || t.ending != nil {
			byProducer[t.owner.id] = t
		}
	}
	var owned []int
	for i, o := range e.found {
		if t := byProducer[o.ProducerID]; t != nil && t.partitions[o.Partition] {
			owned = append(owned, i)
		}
	}
	c.reply(nil, e.token, owned)
}
