// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// sift commits ops, and rejects those that are unreadable or that the database refuses. If a record can't be rejected,
// sift commits the ops before it and returns the error.
func (w *writer) sift(ctx context.Context, ops []op) error {
	if !slices.ContainsFunc(ops, op.unreadable) {
		err := w.commit(ctx, ops)
		if !refused(err) {
			return err
		}
		for i := range ops {
			if t := w.tables[ops[i].table]; t != nil { // somebody may have altered it so that the record fits
				t.version = unread
			}
		}
		if len(ops) == 1 {
			return w.commitOrReject(ctx, ops)
		}
	}
	half := (len(ops) + 1) / 2
	s := sieve{writer: w, rest: ops, size: half, most: half}
	return s.run(ctx)
}

// commitOrReject commits one op, or only its offset if the database refuses it.
func (w *writer) commitOrReject(ctx context.Context, ops []op) error {
	err := w.commit(ctx, ops)
	if !refused(err) {
		return err
	}
	if err := w.reject(&ops[0], fmt.Errorf("table %s: %w", ops[0].table, err)); err != nil {
		return err
	}
	return w.commit(ctx, ops)
}

// reject sends an op's dead letter and makes the op a skip. Its offset must not be committed before awaitDeadLetters.
func (w *writer) reject(o *op, cause error) error {
	if w.task.RejectAsync == nil {
		if err := w.task.Reject(o.record, cause); err != nil {
			return err
		}
	} else {
		await, err := w.task.RejectAsync(o.record, cause)
		if err != nil {
			return err
		}
		w.deadLetters = await
	}
	o.action, o.fault, o.record.Rejected = skip, nil, true
	return nil
}

// awaitDeadLetters waits until the dead letters of all rejected ops are durable.
func (w *writer) awaitDeadLetters() error {
	if w.deadLetters == nil {
		return nil
	}
	if err := w.deadLetters(); err != nil {
		return fmt.Errorf("write dead letters: %w", err)
	}
	w.deadLetters = nil
	return nil
}

// A sieve finds the bad ops of a batch by writing it in pieces. That also restores the order of the records, which a
// batch does not keep, and which a constraint may need.
//
// With savepoints, the pieces share a transaction. A refused piece halves the size of the next one, and an accepted
// piece doubles it, so the rows that are sent stay linear in the size of the batch. Without savepoints, each half of
// the batch is sifted in transactions of its own.
type sieve struct {
	*writer
	rest []op  // not yet written
	size int   // of the next piece
	most int   // bounds size below that of the batch, so that sifting a piece ends
	halt error // why the first op of rest could not be rejected
}

var errSavepointLost = errors.New("the database error has ended the transaction")

func (s *sieve) run(ctx context.Context) error {
	for len(s.rest) > 0 {
		if s.db.savepoints && !s.bisecting {
			if err := s.transact(ctx); err != nil || len(s.rest) == 0 {
				return err
			}
		}
		piece, err := s.piece()
		if err != nil {
			return err
		}
		if err := s.sift(ctx, piece); err != nil {
			return err
		}
		s.rest = s.rest[len(piece):]
	}
	return nil
}

// piece returns the next ops to write. It rejects the first if that is unreadable, and ends before the next such op.
func (s *sieve) piece() ([]op, error) {
	piece := s.rest[:min(s.size, len(s.rest))]
	if first := &piece[0]; first.unreadable() {
		if err := s.reject(first, first.fault); err != nil {
			return nil, err
		}
	}
	if i := slices.IndexFunc(piece, op.unreadable); i >= 0 {
		piece = piece[:i]
	}
	return piece, nil
}

// transact commits pieces in one transaction, up to the first that needs a table changed.
func (s *sieve) transact(ctx context.Context) error {
	ops, moved := s.rest, advance{}
	tables, err := s.tablesOf(ctx, ops)
	if err != nil {
		return err
	}
	for i := range ops {
		moved.of(ops[i].from)
	}
	err = s.db.transact(ctx, func(tx session) error {
		if err := s.share(ctx, tx, tables); err != nil {
			return err
		}
		// The partitions are locked before the rows, and a fenced task sends no dead letters.
		if err := moved.save(ctx, tx, s.ledger); err != nil {
			return err
		}
		if err := s.writePieces(ctx, tx, tables, moved); err != nil {
			return err
		}
		if err := moved.save(ctx, tx, s.ledger); err != nil {
			return err
		}
		return s.awaitDeadLetters()
	})
	switch {
	case err == nil:
		moved.committed()
		return s.halt
	case refused(err), errors.Is(err, errSavepointLost): // SQLite: a deferred foreign key, or ON CONFLICT ROLLBACK
		s.rest, s.size, s.halt, s.bisecting = ops, s.most, nil, true
		return nil
	}
	return err
}

// writePieces returns nil if the transaction may commit with the offsets of moved.
func (s *sieve) writePieces(ctx context.Context, tx session, tables []*table, moved advance) error {
	for len(s.rest) > 0 {
		var piece []op
		if piece, s.halt = s.piece(); s.halt != nil {
			return nil
		}
		err := s.try(ctx, tx, tables, piece, moved)
		switch _, grows := errors.AsType[unfit](err); {
		case err == nil:
			s.rest, s.size = s.rest[len(piece):], min(2*s.size, s.most)
		case grows:
			return nil
		case !refused(err):
			return err
		case len(piece) > 1:
			s.size = len(piece) / 2
		default:
			if s.halt = s.reject(&piece[0], fmt.Errorf("table %s: %w", piece[0].table, err)); s.halt != nil {
				return nil
			}
			moved.pass(&piece[0])
			s.rest, s.size = s.rest[1:], 1
		}
	}
	return nil
}

// try writes a piece and moves its cursors. After a refusal or an unfit, it has done neither.
func (s *sieve) try(ctx context.Context, tx session, tables []*table, piece []op, moved advance) error {
	before := moved.snapshot(piece)
	live := s.live(piece, moved)
	err := s.checkFit(tables, live)
	if err == nil && len(live) > 0 {
		err = s.db.savepoint(ctx, tx, func() error { return s.write(ctx, tx, tables, live) })
	}
	if err != nil {
		maps.Copy(moved, before)
	}
	return err
}

// savepoint undoes the statements of do if they are refused.
func (db *database) savepoint(ctx context.Context, tx session, do func() error) error {
	if _, err := tx.ExecContext(ctx, "SAVEPOINT millrace"); err != nil {
		return fmt.Errorf("set a savepoint: %w", err)
	}
	failure := do()
	for _, check := range db.checkDeferred {
		if failure == nil {
			_, err := tx.ExecContext(ctx, check)
			failure = db.judge(err)
		}
	}
	if failure != nil && !refused(failure) {
		return failure
	}
	if failure != nil {
		if _, err := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT millrace"); err != nil {
			return fmt.Errorf("%w: %w", errSavepointLost, err)
		}
	}
	if _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT millrace"); err != nil {
		return fmt.Errorf("release a savepoint: %w", err)
	}
	return failure
}
