// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/pace"
)

const (
	// confirmEvery is how often the source commits its position and confirms it to the server, even in the middle of a
	// database transaction.
	confirmEvery = time.Second
	// idleAfter is how long the server must be silent before pending changes are committed early.
	idleAfter = time.Millisecond
)

// A stream is one connection that reads changes from the replication slot.
type stream struct {
	*capture
	session   *conn
	relations map[uint32]*relation
	confirmAt time.Time
	dirty     bool // changes have arrived since the server was last idle
	pace      pace.Pace

	open    bool // a transaction is open: its Begin has arrived, but not its Commit
	begin   pglogrepl.BeginMessage
	count   int64 // the number of the transaction's changes so far
	visible bool  // other sessions are known to see the transaction

	message       rowChange
	before, after change.Row
}

// follow sends changes until a snapshot is waiting in c.next and the stream has reached that snapshot's LSN.
func (c *capture) follow(ctx context.Context) (err error) {
	if err := c.awaitSlot(ctx); err != nil {
		return err
	}
	s := &stream{capture: c, relations: map[uint32]*relation{}}
	if s.session, err = c.dialReplication(ctx); err != nil {
		return err
	}
	defer s.session.close()
	if err := s.attach(ctx); err != nil {
		return err
	}
	for !c.atSnapshot() {
		if err := s.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// attach starts replication at the stored position. If the slot is already past that position, the server silently
// skips changes, so attach checks the slot. It checks after starting, because nobody else can move the slot then.
func (s *stream) attach(ctx context.Context) error {
	if now, err := s.session.identify(ctx); err != nil {
		return err
	} else if now.System != s.at.System || now.History.current() != s.at.timeline {
		return errors.New("another server has taken the address since the task began")
	}
	if s.Failover {
		if err := s.session.exec(ctx, "ALTER_REPLICATION_SLOT "+identifier(s.Slot)+" (FAILOVER true)"); err != nil {
			return fmt.Errorf("slot.failover: %w", err)
		}
	}
	failure := pglogrepl.StartReplication(ctx, s.session.pg, identifier(s.Slot), pglogrepl.LSN(s.at.LSN), pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", "publication_names " + literal(identifier(s.Publication))},
	})
	found, err := s.findSlot(ctx)
	if err != nil {
		return err
	}
	if gap := s.gap(found); gap != "" {
		return gapError(gap)
	}
	if failure != nil {
		return fmt.Errorf("read the slot %s: %w", s.Slot, s.session.explain(failure))
	}
	s.log.Info("following the changes", "slot", s.Slot, "lsn", s.at.LSN.String())
	return nil
}

// step runs the periodic work that is due, and handles one message if one arrives.
func (s *stream) step(ctx context.Context) error {
	now := time.Now()
	if !now.Before(s.confirmAt) {
		if err := s.confirm(now); err != nil {
			return err
		}
	}
	if !s.open {
		if err := s.runPeriodic(ctx, now); err != nil || s.atSnapshot() {
			return err
		}
	}
	timeout := idleAfter
	if !s.dirty {
		timeout = max(idleAfter, min(s.confirmAt.Sub(now), s.Poll))
	}
	s.session.readTimeout.Store(int64(timeout))
	// Passing ctx here would cost time for each message. The socket is closed anyway when ctx ends.
	received, err := s.session.pg.ReceiveMessage(context.Background())
	switch m := received.(type) {
	case *pgproto3.CopyData:
		return s.handle(ctx, m.Data)
	case *pgproto3.ErrorResponse:
		err = pgconn.ErrorResponseToPgError(m)
	case *pgproto3.CopyDone, *pgproto3.CommandComplete:
		err = errors.New("the server is shutting down")
	}
	switch {
	case err == nil:
		return nil
	case !timedOut(err) || s.session.silent():
		return fmt.Errorf("read the slot %s: %w", s.Slot, s.session.explain(err))
	case s.dirty:
		s.dirty = false
		if err := s.commit(); err != nil || s.open {
			return err
		}
		s.pace.Rest(ctx)
	}
	return nil
}

// confirm commits the position, and tells the server that it may remove the log before that position. If the server has
// been silent, confirm also asks it for a reply.
func (s *stream) confirm(now time.Time) error {
	s.confirmAt = now.Add(min(confirmEvery, s.Timeout/4))
	if err := s.commit(); err != nil {
		return err
	}
	err := pglogrepl.SendStandbyStatusUpdate(context.Background(), s.session.pg, pglogrepl.StandbyStatusUpdate{
		WALWritePosition: pglogrepl.LSN(s.at.LSN), ReplyRequested: s.session.silence.Load() > 0,
	})
	if err != nil {
		return fmt.Errorf("confirm the position of the slot %s: %w", s.Slot, err)
	}
	return nil
}

func (s *stream) handle(ctx context.Context, data []byte) error {
	if len(data) > 0 && data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		alive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err == nil && !s.open {
			s.at.reach(lsn(alive.ServerWALEnd)) // the log up to here has no published changes
		}
		return err
	}
	if len(data) == 0 || data[0] != pglogrepl.XLogDataByteID {
		return errMalformed
	}
	record, err := pglogrepl.ParseXLogData(data[1:])
	if err != nil || len(record.WALData) == 0 {
		return errMalformed
	}
	return s.decode(ctx, pglogrepl.MessageType(record.WALData[0]), record.WALData[1:])
}

func (s *stream) decode(ctx context.Context, kind pglogrepl.MessageType, body []byte) error {
	switch kind {
	case pglogrepl.MessageTypeBegin:
		return s.beginTransaction(body)
	case pglogrepl.MessageTypeCommit:
		var commit pglogrepl.CommitMessage
		if err := commit.Decode(body); err != nil {
			return err
		}
		s.open = false
		s.at.reach(lsn(commit.TransactionEndLSN))
		if s.count == 0 { // before PostgreSQL 15, transactions on other tables arrive empty
			return nil
		}
		s.dirty = true
		return s.mark()
	case pglogrepl.MessageTypeRelation:
		return s.announce(body)
	case pglogrepl.MessageTypeInsert, pglogrepl.MessageTypeUpdate, pglogrepl.MessageTypeDelete, pglogrepl.MessageTypeTruncate:
		return s.sendOnce(ctx, kind, body)
	default: // types and origins
		return nil
	}
}

func (s *stream) beginTransaction(body []byte) error {
	if err := s.begin.Decode(body); err != nil {
		return err
	}
	commit := lsn(s.begin.FinalLSN)
	// This transaction comes after the waiting snapshot, so stop here. The server resends it when the stream reopens.
	if s.next != nil && commit >= s.next.point {
		s.at.reach(s.next.point)
		return nil
	}
	s.open, s.count, s.visible = true, 0, false
	s.events.At(change.Origin{Time: s.begin.CommitTime.UnixMilli(), LSN: uint64(commit), TxID: uint64(s.begin.Xid)})
	return nil
}

// sendOnce sends a change unless an earlier run has sent it.
func (s *stream) sendOnce(ctx context.Context, kind pglogrepl.MessageType, body []byte) (err error) {
	commit := lsn(s.begin.FinalLSN)
	if s.count++; commit == s.at.Next && s.count <= s.at.Done {
		return nil
	}
	if kind == pglogrepl.MessageTypeTruncate {
		err = s.sendTruncation(ctx, body)
	} else {
		err = s.sendRow(ctx, kind, body)
	}
	s.at.Next, s.at.Done, s.dirty = commit, s.count, true
	return err
}

// awaitVisible waits until other sessions see the changes of the open transaction. The stream can deliver a transaction
// before they do: usually only a moment before, but longer if the commit waits for a synchronous standby.
func (s *stream) awaitVisible(ctx context.Context) error {
	if s.visible {
		return nil
	}
	// The stream has the low 32 bits of the transaction ID. The full ID is the nearest one with these bits.
	err := s.db.await(ctx, fmt.Sprintf(`txid_visible_in_snapshot(x + (%d - x)::bit(32)::int, s)
		FROM txid_current_snapshot() s, txid_snapshot_xmax(s) x`, s.begin.Xid))
	if errors.Is(err, errPending) {
		return fmt.Errorf("transaction %d is in the log, but is not visible: it may be waiting for synchronous_standby_names", s.begin.Xid)
	}
	s.visible = err == nil
	return err
}
