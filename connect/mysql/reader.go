// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/pace"
)

const (
	maxBuffered = 16 << 20 // bytes of a transaction's rows kept in memory; a larger transaction is read twice
	maxPrepared = 256      // prepared XA transactions kept in memory; further ones are read twice
)

// A reader is one run of a source. It sends the snapshots of the tables and follows the binary log.
type reader struct {
	Source
	catalog
	log     *slog.Logger
	encoder *change.Encoder

	binlog, again binlog // binlog is the main connection; again reads a transaction a second time
	ahead         lookahead
	at            position
	prepared      map[string]bufferedTx

	listed   []name // the server's tables when this run resumed, at log position listedAt; see catchUp
	listedAt point
	pending  bool // a snapshot may be due

	before, after change.Row
}

// A bufferedTx is a transaction that has been read to its end.
type bufferedTx struct {
	*transaction
	steps []step // the rows events and statements that may matter; nil if they exceed maxBuffered
	bytes int
}

func capture(ctx context.Context, s Source, log *slog.Logger, out connect.Output) error {
	to, err := s.address()
	if err != nil {
		return err
	}
	d := &dialer{address: to, tlsOptional: s.SSLMode == "preferred", timeout: s.Timeout, lockWait: s.LockTimeout}
	if d.tls, err = s.tlsConfig(to.host); err != nil {
		return err
	}
	srv := &server{dialer: d, log: log, charsets: map[string]*charset{}}
	if srv.conn, err = d.dial(ctx); err != nil {
		return err
	}
	defer srv.close()
	if err := srv.check(); err != nil {
		return err
	}
	replicaID := func() uint32 { return rand.Uint32() | 1<<31 }
	var rounds pace.Pace
	caughtUp := func() error {
		defer rounds.Rest(ctx)
		return out.Commit()
	}
	r := &reader{
		Source: s, log: log, encoder: change.NewEncoder(out), prepared: map[string]bufferedTx{}, pending: true,
		catalog: catalog{out: out, server: srv, prefix: s.Prefix, tables: map[name]*table{}},
		binlog:  binlog{server: srv, id: cmp.Or(s.ServerID, replicaID()), idle: caughtUp},
		again:   binlog{server: srv, id: replicaID(), idle: out.Commit},
		ahead:   lookahead{binlog: binlog{server: srv, id: replicaID()}, last: map[name]point{}},
	}
	defer r.binlog.close()
	if r.filter, err = s.newFilter(srv.fold(name{Database: to.database}).Database); err != nil {
		return err
	}
	if err := r.start(ctx); err != nil {
		return err
	}
	log.Info("reading the binary log", "server", to.target, "version", srv.client.GetServerVersion(), "from", r.at.point)
	for err == nil {
		err = r.advance(ctx)
	}
	return err
}

// advance sends any snapshots that are due, and then reads and sends the next transaction.
func (r *reader) advance(ctx context.Context) error {
	if err := r.catchUp(); err != nil {
		return err
	}
	if err := r.snapshots(ctx); err != nil {
		return err
	}
	tx, err := r.read(ctx, &r.binlog)
	if err != nil {
		return err
	}
	switch {
	case tx.prepared:
		r.prepare(tx)
	case tx.decision != other:
		err = r.decide(ctx, tx.transaction)
	default:
		err = r.send(ctx, tx, tx.transaction)
	}
	if err != nil || r.at.point == r.binlog.at { // an event generated for this connection has no log position
		return err
	}
	r.at.point, r.at.Steps, r.at.Stamp = r.binlog.at, 0, r.binlog.stamp
	return r.mark()
}

// catchUp starts to capture the tables that existed when this run resumed (r.listed), but whose creation has not
// appeared in the log up to that point (r.listedAt). A change of options or privileges has made such tables visible.
func (r *reader) catchUp() error {
	if r.listed == nil || r.at.before(r.listedAt) {
		return nil
	}
	names := slices.DeleteFunc(r.listed, func(n name) bool { return r.tables[n] != nil })
	r.listed, r.pending = nil, true
	return r.discover(names)
}

// read reads a transaction to its end.
func (r *reader) read(ctx context.Context, from *binlog) (h bufferedTx, err error) {
	h.transaction, err = from.transaction(ctx, func(s step) error {
		if s.number%1024 == 1023 { // commit, so that earlier transactions do not wait for this long one
			if err := r.out.Commit(); err != nil {
				return err
			}
		}
		if s.rows != nil && !r.wants(r.nameIn(s)) {
			return nil
		}
		if h.bytes += len(s.data) + 1024; h.bytes <= maxBuffered {
			h.steps = append(h.steps, s)
		} else {
			h.steps = nil
		}
		return nil
	})
	return h, err
}

func (r *reader) wants(n name) bool { return r.tables[n] != nil || r.filter.has(n) }

func (r *reader) nameIn(s step) name {
	return r.server.fold(name{string(s.rows.Table.Schema), string(s.rows.Table.Table)})
}

// send sends the changes of tx, except those that were sent before a restart. The last parameter is the transaction
// that commits the changes: normally tx itself, but the later XA COMMIT for a prepared XA transaction.
func (r *reader) send(ctx context.Context, tx bufferedTx, commit *transaction) error {
	if tx.bytes == 0 {
		return nil
	}
	r.binlog.conn.socket.urgent = true
	r.encoder.At(change.Origin{Time: commit.time, File: commit.start.File, Pos: commit.start.Pos, GTID: commit.gtid})
	apply := func(s step) (err error) {
		switch {
		case s.number < r.at.Steps || tx.rolledBack(s):
			return nil
		case s.rows != nil:
			err = r.applyRows(ctx, s)
		default:
			err = r.applyStatement(ctx, s.statement)
		}
		if r.at.Steps = s.number + 1; err != nil {
			return err
		}
		return r.mark()
	}
	if tx.bytes > maxBuffered {
		defer r.again.close()
		if err := r.again.open(ctx, tx.start); err != nil {
			return err
		}
		_, err := r.again.transaction(ctx, apply)
		return err
	}
	for _, s := range tx.steps {
		if err := apply(s); err != nil {
			return err
		}
	}
	return nil
}

// prepare remembers a prepared XA transaction until it is committed or rolled back.
func (r *reader) prepare(tx bufferedTx) {
	if len(r.prepared) < maxPrepared && tx.bytes <= maxBuffered/maxPrepared {
		r.prepared[tx.xid] = tx
	}
	starts := map[string]point{tx.xid: tx.start}
	maps.Copy(starts, r.at.Prepared)
	r.at.Prepared = starts
}

// decide applies XA COMMIT or XA ROLLBACK.
func (r *reader) decide(ctx context.Context, decision *transaction) (err error) {
	start, known := r.at.Prepared[decision.xid]
	tx, inMemory := r.prepared[decision.xid]
	switch {
	case decision.decision == xaRollback:
	case !known:
		err = r.scheduleSnapshots("an XA transaction that was prepared before the connector's first start has committed", r.names()...)
	case inMemory:
		err = r.send(ctx, tx, decision)
	default:
		defer r.again.close()
		if err = r.again.open(ctx, start); err == nil {
			tx, err = r.read(ctx, &r.again)
		}
		if err == nil {
			err = r.send(ctx, tx, decision)
		}
	}
	r.at.Prepared = maps.Clone(r.at.Prepared)
	delete(r.at.Prepared, decision.xid)
	delete(r.prepared, decision.xid)
	return err
}
