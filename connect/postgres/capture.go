// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
)

// A capture is one run of a source. It alternates between following the replication stream and sending snapshots.
type capture struct {
	Source
	offsetStore
	log     *slog.Logger
	events  *change.Encoder
	lists   filter
	db      *conn // the connection for reading the catalog and single rows
	server  server
	managed bool // the source manages the publication
	watch   watch
	next    *snapshot // the snapshot to send once the stream reaches the snapshot's LSN, or nil
	first   bool      // the slot exists, but no snapshot has been completed yet
	warned  map[string]bool
	busy    map[string]retry // statements that found their table busy, with their backoff
}

func (c *capture) run(ctx context.Context, out connect.Output) (err error) {
	defer c.closeSnapshot()
	defer func() {
		if c.first {
			err = fmt.Errorf("%w (the slot %s stays for the next start, and keeps the server's log: if you give up, run SELECT pg_drop_replication_slot(%s))",
				err, c.Slot, literal(c.Slot))
		}
	}()
	if err := c.start(ctx, out); err != nil {
		return err
	}
	for {
		if !c.atSnapshot() {
			if err := c.follow(ctx); err != nil {
				return err
			}
		}
		if err := c.sendSnapshot(ctx); err != nil {
			return err
		}
		c.first = false
	}
}

// start checks that the slot can resume at the stored position, or starts from scratch.
func (c *capture) start(ctx context.Context, out connect.Output) error {
	if err := c.inspect(ctx); err != nil {
		return err
	}
	if err := c.checkColumns(ctx, c.db); err != nil {
		return err
	}
	resumed, err := c.load(out, c.Prefix)
	if err != nil {
		return err
	}
	if err := c.awaitSlot(ctx); err != nil {
		return err
	}
	s, err := c.findSlot(ctx)
	if err != nil {
		return err
	}
	c.first = s != nil && c.snapshots() && !c.hasSent()
	p, err := c.findPublication(ctx)
	if err != nil {
		return err
	}
	if gap := c.gapAtStart(s, p); resumed && gap != "" {
		if c.Snapshot != "when_needed" {
			return gapError(gap)
		}
		c.log.Warn("starting over with a snapshot", "reason", gap)
		resumed = false
	}
	if err := c.forget(func(n name) bool { return !c.includes(n) || !c.snapshots() }); err != nil {
		return err
	}
	if err := c.preparePublication(ctx, p); err != nil {
		return err
	}
	if !resumed {
		return c.begin(ctx, s)
	}
	c.at.timeline = c.server.History.current()
	return nil
}

func (c *capture) gapAtStart(s *slot, p *publication) string {
	switch gap := c.gap(s); {
	case gap != "":
		return gap
	case p == nil:
		return fmt.Sprintf("the publication %q is gone", c.Publication)
	case c.at.LSN > c.server.End:
		return fmt.Sprintf("the server's log ends at %v, before the position %v: it was restored or has failed over", c.server.End, c.at.LSN)
	}
	return ""
}

// begin sets up a capture from scratch, and stores its first position. The publication is updated before the slot is
// created, because the server decodes each change with the publication as it was at the time of the change. The slot is
// created before the snapshot is opened, so that no change falls between the two.
func (c *capture) begin(ctx context.Context, s *slot) error {
	entries, tables, err := c.syncPublication(ctx)
	if err != nil {
		return err
	}
	if err := c.checkTables(entries, tables); err != nil {
		return err
	}
	for _, n := range c.names() {
		if err := c.markStale(n); err != nil {
			return err
		}
	}
	if err := c.commit(); err != nil {
		return err
	}
	point, err := c.ensureSlot(ctx, s)
	c.first = c.first || err == nil
	for err == nil && c.snapshots() && c.next == nil {
		c.next, err = c.openSnapshot(ctx, tables)
	}
	if err != nil {
		return err
	}
	if c.next != nil { // skip the changes before the snapshot, which already includes them
		point = c.next.point
	}
	c.at = position{System: c.server.System, timeline: c.server.History.current(), LSN: point}
	return c.commit()
}

// checkTables returns an error if the include lists match nothing.
func (c *capture) checkTables(entries []entry, tables []*table) error {
	if len(c.Tables)+len(c.Schemas) > 0 && len(tables) == 0 && !slices.ContainsFunc(entries, c.manages) {
		return errors.New("no table of the database and its publication matches table.include.list and schema.include.list; tables are written schema.table")
	}
	return nil
}

// warn logs a message about a table once.
func (c *capture) warn(n name, message string, args ...any) {
	if key := n.key() + message; !c.warned[key] {
		c.warned[key] = true
		c.log.Warn(message, append([]any{"table", n.String()}, args...)...)
	}
}
