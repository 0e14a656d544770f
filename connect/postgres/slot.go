// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
)

// Values of server_version_num.
const (
	version13 = 130000
	version14 = 140000
	version15 = 150000
	version17 = 170000
	version18 = 180000
)

// A server holds the settings and identity of the database server.
type server struct {
	Version    int
	WALLevel   string
	Standby    bool
	Database   string
	User       string
	MoneyScale int // the number of digits after the decimal point in the type money
	identity
}

// inspect fills c.server, and rejects a server that does not support the capture.
func (c *capture) inspect(ctx context.Context) error {
	rows, err := query[server](ctx, c.db, `SELECT current_setting('server_version_num')::int AS version, current_setting('wal_level') AS wallevel,
		pg_is_in_recovery() AS standby, current_database() AS database, session_user AS user, scale(0::money::numeric) AS moneyscale`)
	if err != nil {
		return fmt.Errorf("read the server's settings: %w", err)
	}
	switch c.server = rows[0]; {
	case c.server.Version < version13:
		return fmt.Errorf("the server is PostgreSQL %d: 13 or newer is needed", c.server.Version/10000)
	case c.server.WALLevel != "logical":
		return fmt.Errorf("the server's wal_level is %s: run ALTER SYSTEM SET wal_level = logical, and restart it", c.server.WALLevel)
	case c.server.Standby:
		return errors.New("the server is a standby: connect to the primary")
	case c.Failover && c.server.Version < version17:
		return fmt.Errorf("slot.failover needs PostgreSQL 17 or newer, and the server is %d", c.server.Version/10000)
	}
	session, err := c.dialReplication(ctx)
	if err != nil {
		return err
	}
	defer session.close()
	c.server.identity, err = session.identify(ctx)
	return err
}

func (c *capture) dialReplication(ctx context.Context) (*conn, error) {
	session, err := c.dial(ctx, true)
	if hasCode(err, codeNoPrivilege) {
		return nil, fmt.Errorf("%w: run ALTER ROLE %s REPLICATION", err, identifier(c.server.User))
	}
	return session, err
}

// A slot describes the source's replication slot.
type slot struct {
	Ours      bool // the slot uses pgoutput and belongs to this database
	Lost      bool // the server has removed a part of the log that the slot needs
	Decoded   bool // the slot has been read on this server; a standby or restored server starts with false
	Confirmed lsn
}

// findSlot returns the source's replication slot, or nil if it does not exist.
func (c *capture) findSlot(ctx context.Context) (*slot, error) {
	decoded := "false"
	if c.server.Version >= version14 {
		decoded = "slot_name IN (SELECT slot_name FROM pg_stat_replication_slots WHERE total_txns > 0)"
	}
	found, err := query[*slot](ctx, c.db, `SELECT plugin = 'pgoutput' AND database = current_database() AS ours, wal_status = 'lost' AS lost,
		confirmed_flush_lsn AS confirmed, `+decoded+` AS decoded FROM pg_replication_slots WHERE slot_name = `+literal(c.Slot))
	switch {
	case len(found) == 0:
		return nil, err
	case !found[0].Ours:
		return nil, fmt.Errorf("the slot %s belongs to another database or output plugin: set another slot.name", c.Slot)
	}
	return found[0], nil
}

// awaitSlot waits until the slot has no reader. The server needs a moment to notice that the previous reader has
// disconnected.
func (c *capture) awaitSlot(ctx context.Context) error {
	err := c.db.await(ctx, "count(*) = 0 FROM pg_replication_slots WHERE active AND slot_name = "+literal(c.Slot))
	if errors.Is(err, errPending) {
		return fmt.Errorf("the slot %s has another reader: each connector needs a slot.name of its own", c.Slot)
	}
	return err
}

// gap returns the reason why the slot can't resume at the stored position without missing changes, or "" if it can.
func (c *capture) gap(s *slot) string {
	switch {
	case c.at.System != c.server.System:
		return "the stored position is from another server"
	case c.server.History.gap(c.at) != "":
		return c.server.History.gap(c.at)
	case s == nil:
		return fmt.Sprintf("the slot %s is gone", c.Slot)
	case s.Lost:
		return fmt.Sprintf("the server has removed the log that the slot %s needs (max_slot_wal_keep_size)", c.Slot)
	case s.Confirmed > c.at.LSN:
		return fmt.Sprintf("the slot %s is at %v, past the position %v: it was recreated, or had another reader", c.Slot, s.Confirmed, c.at.LSN)
	case c.at.Number == 0 && !c.server.History.proves(c.at, s):
		return fmt.Sprintf("the position %[1]v was stored without a timeline, and the server may have failed over or been restored since "+
			"(if you know that it has not, run SELECT pg_replication_slot_advance(%[2]s, '%[1]v'))", c.at.LSN, literal(c.Slot))
	}
	return ""
}

func gapError(gap string) error {
	return fmt.Errorf("%s, so changes may be missing: to start over with a snapshot, delete the connector's offsets or set snapshot.mode=when_needed", gap)
}

// ensureSlot returns the position of the source's slot. The parameter old is the existing slot. If it is nil or Lost,
// ensureSlot creates a new slot.
func (c *capture) ensureSlot(ctx context.Context, old *slot) (lsn, error) {
	if old != nil && !old.Lost {
		return old.Confirmed, nil
	}
	session, err := c.dialReplication(ctx)
	if err != nil {
		return 0, err
	}
	defer session.close()
	if old != nil {
		if err := pglogrepl.DropReplicationSlot(ctx, session.pg, c.Slot, pglogrepl.DropReplicationSlotOptions{}); err != nil {
			return 0, fmt.Errorf("drop the slot %s: %w", c.Slot, session.explain(err))
		}
	}
	for {
		point, _, err := session.createSlot(ctx, c.Slot, c.Timeout/4, pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "NOEXPORT_SNAPSHOT"})
		if !hasCode(err, codeLocked) {
			return point, err
		}
		c.log.Warn("the slot waits for open transactions to end: see pg_stat_activity", "slot", c.Slot)
	}
}

// createSlot creates a slot, and returns its consistent point (the LSN at which it starts) and the name of its
// snapshot. The server first waits for all open transactions that have written. If they outlast the duration wait, the
// error has the code codeLocked.
func (c *conn) createSlot(ctx context.Context, name string, wait time.Duration, options pglogrepl.CreateReplicationSlotOptions) (point lsn, snapshot string, err error) {
	if err := c.exec(ctx, fmt.Sprint("SET lock_timeout = ", wait.Milliseconds())); err != nil {
		return 0, "", err
	}
	made, err := pglogrepl.CreateReplicationSlot(ctx, c.pg, identifier(name), "pgoutput", options)
	switch {
	case hasCode(err, codeTooManySlots):
		return 0, "", fmt.Errorf("create the slot %s: %w: raise max_replication_slots; a connector needs one, and one more to begin a snapshot", name, err)
	case err != nil:
		return 0, "", fmt.Errorf("create the slot %s: %w", name, c.explain(err))
	}
	err = point.UnmarshalText([]byte(made.ConsistentPoint))
	return point, made.SnapshotName, err
}
