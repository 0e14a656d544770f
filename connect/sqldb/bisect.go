// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// commitOrBisect commits a batch of ops (parsed records). It rejects the bad ones: those that could not be parsed, and
// those that cause a dataError in the database. If the connector does not tolerate a rejection, commitOrBisect commits
// the ops before the bad one and returns the error.
func (w *writer) commitOrBisect(ctx context.Context, ops []op) error {
	if !slices.ContainsFunc(ops, op.unreadable) {
		err := w.commit(ctx, ops)
		if !isDataError(err) {
			return err
		}
		for i := range ops {
			if t := w.tables[ops[i].table]; t != nil { // reread the table: someone may have altered it to fit
				t.version = unread
			}
		}
		if len(ops) == 1 {
			return w.commitOrReject(ctx, ops)
		}
	}
	half := (len(ops) + 1) / 2
	s := batchBisector{writer: w, rest: ops, size: half, maxSize: half}
	return s.run(ctx)
}

// commitOrReject commits one op. After a dataError, it rejects the op and commits only its offset.
func (w *writer) commitOrReject(ctx context.Context, ops []op) error {
	err := w.commit(ctx, ops)
	if !isDataError(err) {
		return err
	}
	if err := w.reject(&ops[0], fmt.Errorf("table %s: %w", ops[0].table, err)); err != nil {
		return err
	}
	return w.commit(ctx, ops)
}

// reject sends an op's dead letter, and changes the op so that it only advances the offset. That offset must not be
// committed before awaitDeadLetters returns.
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
	o.action, o.parseErr, o.record.Rejected = skip, nil, true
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

// A batchBisector finds the bad ops of a batch by writing the batch in smaller chunks. This also helps if no op is bad:
// the writes within a chunk are reordered, which can violate a constraint, but the chunks keep their order.
//
// With savepoints, the chunks share a transaction. A failed chunk halves the size of the next one, and a successful
// chunk doubles it, so the number of rows sent stays linear in the batch size. Without savepoints, each half of the
// batch is bisected recursively, in transactions of its own.
type batchBisector struct {
	*writer
	rest      []op  // the ops that are not written yet
	size      int   // the size of the next chunk
	maxSize   int   // the largest chunk; less than the batch size, so that the recursion ends
	rejectErr error // the error from rejecting rest[0], which ends the task
}

var errSavepointLost = errors.New("the database error has ended the transaction")

func (s *batchBisector) run(ctx context.Context) error {
	for len(s.rest) > 0 {
		if s.db.savepoints && !s.bisecting {
			if err := s.transact(ctx); err != nil || len(s.rest) == 0 {
				return err
			}
		}
		chunk, err := s.nextChunk()
		if err != nil {
			return err
		}
		if err := s.commitOrBisect(ctx, chunk); err != nil {
			return err
		}
		s.rest = s.rest[len(chunk):]
	}
	return nil
}

// nextChunk returns the next ops to write. If the first of them could not be parsed, nextChunk rejects it. The chunk
// ends before any later op that could not be parsed.
func (s *batchBisector) nextChunk() ([]op, error) {
	chunk := s.rest[:min(s.size, len(s.rest))]
	if first := &chunk[0]; first.unreadable() {
		if err := s.reject(first, first.parseErr); err != nil {
			return nil, err
		}
	}
	if i := slices.IndexFunc(chunk, op.unreadable); i >= 0 {
		chunk = chunk[:i]
	}
	return chunk, nil
}

// transact commits chunks in one transaction, up to the first chunk that needs a schema change.
func (s *batchBisector) transact(ctx context.Context) error {
	ops, moved := s.rest, pendingPositions{}
	tables, err := s.tablesOf(ctx, ops)
	if err != nil {
		return err
	}
	for i := range ops {
		moved.of(ops[i].from)
	}
	err = s.db.transact(ctx, func(tx session) error {
		if err := s.lockTables(ctx, tx, tables); err != nil {
			return err
		}
		// Save the offsets once before writing. This locks the partitions' offset rows before any data rows, and makes
		// a fenced task fail before it sends dead letters.
		if err := moved.save(ctx, tx, s.offsets); err != nil {
			return err
		}
		if err := s.writeChunks(ctx, tx, tables, moved); err != nil {
			return err
		}
		if err := moved.save(ctx, tx, s.offsets); err != nil {
			return err
		}
		return s.awaitDeadLetters()
	})
	switch {
	case err == nil:
		moved.committed()
		return s.rejectErr
	// Retry without savepoints. In SQLite, a deferred foreign key fails only at the commit, and ON CONFLICT ROLLBACK
	// ends the whole transaction.
	case isDataError(err), errors.Is(err, errSavepointLost):
		s.rest, s.size, s.rejectErr, s.bisecting = ops, s.maxSize, nil, true
		return nil
	}
	return err
}

// writeChunks writes chunks from s.rest, and advances the offsets in moved. If it returns nil, tx may be committed.
func (s *batchBisector) writeChunks(ctx context.Context, tx session, tables []*table, moved pendingPositions) error {
	for len(s.rest) > 0 {
		var chunk []op
		if chunk, s.rejectErr = s.nextChunk(); s.rejectErr != nil {
			return nil
		}
		err := s.try(ctx, tx, tables, chunk, moved)
		switch _, grows := errors.AsType[schemaMismatch](err); {
		case err == nil:
			s.rest, s.size = s.rest[len(chunk):], min(2*s.size, s.maxSize)
		case grows:
			return nil
		case !isDataError(err):
			return err
		case len(chunk) > 1:
			s.size = len(chunk) / 2
		default:
			if s.rejectErr = s.reject(&chunk[0], fmt.Errorf("table %s: %w", chunk[0].table, err)); s.rejectErr != nil {
				return nil
			}
			moved.advancePast(&chunk[0])
			s.rest, s.size = s.rest[1:], 1
		}
	}
	return nil
}

// try writes a chunk and advances its partitions' offsets in moved. If it returns a dataError or a schemaMismatch, it
// has done neither.
func (s *batchBisector) try(ctx context.Context, tx session, tables []*table, chunk []op, moved pendingPositions) error {
	before := moved.snapshot(chunk)
	live := s.live(chunk, moved)
	err := s.checkSchema(tables, live)
	if err == nil && len(live) > 0 {
		err = s.db.savepoint(ctx, tx, func() error { return s.write(ctx, tx, tables, live) })
	}
	if err != nil {
		maps.Copy(moved, before)
	}
	return err
}

// savepoint calls the function do, and rolls back its statements if it returns a dataError.
func (db *database) savepoint(ctx context.Context, tx session, do func() error) error {
	if _, err := tx.ExecContext(ctx, "SAVEPOINT millrace"); err != nil {
		return fmt.Errorf("set a savepoint: %w", err)
	}
	failure := do()
	for _, check := range db.checkDeferred {
		if failure == nil {
			_, err := tx.ExecContext(ctx, check)
			failure = db.classify(err)
		}
	}
	if failure != nil && !isDataError(failure) {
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
