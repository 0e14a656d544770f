// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// A publication describes the source's publication.
type publication struct {
	AllTables bool
	Complete  bool // it publishes inserts, updates, deletions and truncations
	ViaRoot   bool // changes of a partition are published under its partitioned table's name
}

// findPublication returns the source's publication, or nil if it does not exist.
func (c *capture) findPublication(ctx context.Context) (*publication, error) {
	found, err := query[*publication](ctx, c.db, `SELECT puballtables AS alltables, pubviaroot AS viaroot,
		pubinsert AND pubupdate AND pubdelete AND pubtruncate AS complete FROM pg_publication WHERE pubname = `+literal(c.Publication))
	if len(found) == 0 {
		return nil, err
	}
	return found[0], nil
}

// adoptPublication sets c.managed, which says whether the source keeps the publication's list of tables up to date. p
// is nil if the publication does not exist yet.
func (c *capture) adoptPublication(p *publication) error {
	if c.managed = c.Autocreate == "filtered" && (p == nil || !p.AllTables); p == nil && !c.managed {
		return fmt.Errorf("there is no publication %q: create it, or set publication.name or publication.autocreate.mode", c.Publication)
	}
	return nil
}

// preparePublication calls adoptPublication, and creates the publication if p is nil.
func (c *capture) preparePublication(ctx context.Context, p *publication) error {
	if err := c.adoptPublication(p); err != nil {
		return err
	}
	options := "publish_via_partition_root = true"
	if c.server.Version >= version18 {
		options += ", publish_generated_columns = stored"
	}
	switch {
	case p == nil:
		return c.alter(ctx, "CREATE PUBLICATION "+identifier(c.Publication)+" WITH ("+options+")", "", "needs the CREATE privilege on the database")
	case !p.Complete:
		c.log.Warn("the publication lacks inserts, updates, deletions or truncations, and so will the topics", "publication", c.Publication)
	}
	if c.managed && !p.ViaRoot {
		return c.alter(ctx, "ALTER PUBLICATION "+identifier(c.Publication)+" SET ("+options+")", "", "must own the publication")
	}
	return nil
}

// publish makes the publication contain exactly the included tables that have a replica identity. A table without one
// must not be published, because the server would then reject the user's updates and deletions on it. A table that is
// locked is left for a later call.
func (c *capture) publish(ctx context.Context, entries []entry, tables []*table) (changed bool, err error) {
	alter := func(n name, oid uint32, sql string) (bool, error) {
		done, err := c.alterTable(ctx, n, oid, sql)
		changed = changed || done
		return done, err
	}
	wanted := map[uint32]bool{}
	for _, t := range tables {
		if wanted[t.OID], err = c.ensureIdentity(t, alter); err != nil {
			return false, err
		}
	}
	for _, e := range entries {
		if e.Member == wanted[e.OID] {
			continue
		}
		verb := " ADD"
		if e.Member {
			verb = " DROP"
		}
		if _, err := alter(e.name, e.OID, "ALTER PUBLICATION "+identifier(c.Publication)+verb+" TABLE ONLY "+e.quoted()); err != nil {
			return false, err
		}
	}
	return changed, nil
}

// ensureIdentity gives a table a replica identity if it needs one and the options allow it. It reports whether the
// table has one.
func (c *capture) ensureIdentity(t *table, alter func(name, uint32, string) (bool, error)) (bool, error) {
	lacking := t.unidentified()
	full := len(lacking) > 0 || slices.ContainsFunc(t.parts(), func(s storage) bool { return s.Identity == fullIdentity })
	switch {
	case full && t.Unsent && c.server.Version >= version18:
		c.warn(t.name, "the table is left out: with REPLICA IDENTITY FULL, PostgreSQL rejects updates of a published table that has unpublished generated columns")
		return false, nil
	case len(lacking) > 0 && c.Keyless == "skip":
		c.warn(t.name, "the table is left out: give it a primary key, or REPLICA IDENTITY FULL")
		return false, nil
	}
	for _, s := range lacking {
		if done, err := alter(s.name, s.OID, "ALTER TABLE ONLY "+s.quoted()+" REPLICA IDENTITY FULL"); !done {
			return false, err
		}
	}
	return true, nil
}

// A retry is the backoff state of a statement whose table was busy, that is, locked or being altered.
type retry struct {
	at    time.Time
	pause time.Duration
}

// alterTable runs a statement unless its table is busy, and reports whether it ran. It backs off between attempts,
// because the user's queries queue behind a statement that waits for a lock.
func (c *capture) alterTable(ctx context.Context, n name, oid uint32, sql string) (bool, error) {
	last := c.busy[sql]
	if time.Now().Before(last.at) {
		return false, nil
	}
	// Check the table's OID after the statement: another table may have taken the name since the catalog was read.
	check := fmt.Sprintf("BEGIN IF %s::regclass::oid <> %d THEN RAISE undefined_table; END IF; END", literal(n.quoted()), oid)
	err := c.alter(ctx, sql, "DO "+literal(check), "must own the table and the publication")
	if !lockedOrAltered(err) && !hasCode(err, codeNoObject, codeDuplicate) {
		delete(c.busy, sql)
		return err == nil, err
	}
	c.warn(n, "the table is busy and will be retried", "error", err)
	pause := min(max(2*last.pause, c.Poll), time.Minute)
	c.busy[sql] = retry{time.Now().Add(pause), pause}
	return false, nil
}

// alterWait is how long a DDL statement waits for its lock. It is longer than the default deadlock_timeout, because
// autovacuum gives up its lock once a statement has waited that long.
const alterWait = 1500 * time.Millisecond

// alter runs and logs a DDL statement. The parameter check is SQL that runs next in the same transaction, and rolls the
// change back if it fails. The parameter need names the required privilege, for the error message.
func (c *capture) alter(ctx context.Context, sql, check, need string) error {
	err := c.db.execAsUser(ctx, fmt.Sprintf("SET LOCAL lock_timeout = %d; %s; %s", min(alterWait, c.Timeout/2).Milliseconds(), sql, check))
	switch {
	case hasCode(err, codeNoPrivilege):
		return fmt.Errorf("%s: %w: the user %s; or let an owner publish the tables, and set publication.autocreate.mode=disabled", sql, err, need)
	case err != nil:
		return fmt.Errorf("%s: %w", sql, err)
	}
	c.log.Info("changed the database", "statement", sql)
	return nil
}
