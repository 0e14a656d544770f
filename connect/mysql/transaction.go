// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/google/uuid"
)

// A transaction is the unit in which the source reads the binary log. It is a group of events that take effect
// together, or a standalone statement, or a single event that belongs to neither.
type transaction struct {
	start    point
	gtid     string
	time     int64    // the commit time, ms since the Unix epoch
	count    int      // the number of steps
	undone   [][2]int // half-open ranges of the steps that were rolled back
	xid      string   // the id of an XA transaction
	prepared bool     // the changes take effect only at a later XA COMMIT
	decision verb     // xaCommit or xaRollback, if this statement ends a prepared XA transaction

	open       bool // the transaction continues after the current statement
	savepoints map[string]int
}

// A step is one change in a transaction: a rows event or a statement.
type step struct {
	number    int // the step's index in its transaction, from 0
	rows      *replication.RowsEvent
	data      []byte // the undecoded rows of the rows event
	partial   bool   // the rows event has partial JSON updates
	statement statement
}

func (tx *transaction) rolledBack(s step) bool {
	return slices.ContainsFunc(tx.undone, func(r [2]int) bool { return r[0] <= s.number && s.number < r[1] })
}

// transaction reads the next transaction, and passes every step to the callback. A transaction that a crash cut off is
// returned as rolled back.
func (b *binlog) transaction(ctx context.Context, each func(step) error) (*transaction, error) {
	tx := &transaction{start: b.at}
	for begun := false; ; {
		e, err := b.next(ctx)
		if err != nil {
			return nil, err
		}
		if tx.time == 0 || b.conn.mariaDB() { // on MySQL, keep the more exact time from the GTID event
			tx.time = int64(e.Header.Timestamp) * 1000
		}
		s, done := step{number: tx.count}, false
		switch body := e.Event.(type) {
		case *replication.FormatDescriptionEvent:
			tx.undone = [][2]int{{0, tx.count}}
			return tx, nil
		case *replication.MariadbGTIDEvent:
			tx.gtid, tx.open, begun = body.GTID.String(), !body.IsStandalone(), true
		case *replication.GTIDEvent:
			tx.identify(body)
			begun = true
		case *replication.GtidTaggedLogEvent:
			tx.identify(&body.GTIDEvent)
			begun = true
		case *replication.RowsEvent:
			s.rows, s.data, s.partial = body, e.rows, e.Header.EventType == replication.PARTIAL_UPDATE_ROWS_EVENT
		case *replication.QueryEvent:
			if s.statement, err = b.server.statement(body); err != nil {
				return nil, err
			}
			done, begun = tx.control(s.statement), true
		case *replication.ExecuteLoadQueryEvent:
			if s.statement, err = b.server.loadStatement(e.RawData); err != nil {
				return nil, err
			}
		case *replication.XIDEvent:
			done = true
		case *replication.GenericEvent:
			if done = e.Header.EventType == replication.XA_PREPARE_LOG_EVENT; done {
				tx.prepared = len(body.Data) > 0 && body.Data[0] == 0 // false for XA COMMIT ... ONE PHASE
			} else if e.Header.EventType == replication.INCIDENT_EVENT {
				s.statement.verb, done = incident, !tx.open
			}
		}
		if s.rows != nil || s.statement.verb >= create {
			tx.count++
			if err := each(s); err != nil {
				return nil, err
			}
		}
		if done || !begun {
			return tx, nil
		}
	}
}

func (tx *transaction) identify(e *replication.GTIDEvent) {
	if e.ImmediateCommitTimestamp != 0 {
		tx.time = int64(e.ImmediateCommitTimestamp / 1000)
	}
	if id, err := uuid.FromBytes(e.SID); err == nil && e.GNO != 0 {
		tx.gtid = fmt.Sprintf("%s:%d", strings.TrimSuffix(id.String()+":"+e.Tag.String(), ":"), e.GNO)
	}
}

// control applies a statement to the transaction's state, and reports whether it ends the transaction.
func (tx *transaction) control(s statement) (last bool) {
	switch s.verb {
	case commit:
		return true
	case rollback:
		tx.undone = [][2]int{{0, tx.count}}
		return true
	case savepoint:
		if tx.savepoints == nil {
			tx.savepoints = map[string]int{}
		}
		tx.savepoints[s.id] = tx.count
	case rollbackTo: // a savepoint set before the first row may be missing from the log; it counts as step 0
		tx.undone = append(tx.undone, [2]int{tx.savepoints[s.id], tx.count})
	case xaCommit, xaRollback:
		tx.xid, tx.decision = s.id, s.verb
		return true
	case xaEnd:
		tx.xid = s.id
	default:
		tx.open = tx.open || s.begins
	}
	return !tx.open
}
