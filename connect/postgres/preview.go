// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
)

// Preview is used in a dry run. It sends the snapshots that the source would send on its first start, but it creates no
// slot or publication, and alters no table.
func (s Source) Preview(ctx context.Context, task *connect.Task, out connect.Output) error {
	return s.with(ctx, task, out, (*capture).preview)
}

func (c *capture) preview(ctx context.Context, out connect.Output) error {
	if err := c.inspect(ctx); err != nil {
		return err
	}
	p, err := c.findPublication(ctx)
	if err == nil {
		err = c.adoptPublication(p)
	}
	if err != nil {
		return err
	}
	if _, err := c.load(out, c.Prefix); err != nil {
		return err
	}
	if err := c.db.exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"); err != nil {
		return err
	}
	entries, tables, err := c.candidates(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkTables(entries, tables), c.checkColumns(ctx, c.db)); err != nil {
		return err
	}
	c.events.At(change.Origin{Time: time.Now().UnixMilli(), Snapshot: "true", LSN: uint64(c.server.End)})
	for _, t := range tables {
		wanted := t.readable()
		if c.managed {
			// Pretend that every ALTER TABLE succeeds. With this callback, ensureIdentity cannot fail.
			wanted, _ = c.ensureIdentity(t, func(name, uint32, string) (bool, error) { return true, nil })
		}
		if !wanted {
			continue
		}
		if err := c.sendRows(ctx, c.db, t); err != nil {
			return err
		}
	}
	return c.commit()
}
