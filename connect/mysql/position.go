// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connect"
)

// A position is the place in the binary log up to which everything was sent. It is stored in the connector's offsets.
type position struct {
	point
	// Steps is the number of rows events and statements that were already sent from the next transaction.
	Steps  int    `json:"steps,omitempty"`
	Stamp  string `json:"created_by,omitempty"`  // the log file's server id and creation time
	Server string `json:"server_uuid,omitempty"` // MySQL only
	// Prepared holds the start of each XA transaction that is prepared but not yet committed or rolled back. The map is
	// never changed in place.
	Prepared map[string]point `json:"prepared,omitempty"`
}

var errGap = errors.New("changes may be missing: to take new snapshots, delete the connector's offsets or set snapshot.mode to when_needed")

func (r *reader) part() connect.Part { return connect.PartOf("server", r.Prefix) }

func (r *reader) mark() error { return r.out.Mark(r.part(), r.at) }

// start opens the log at the stored position, or at its end if there is none.
func (r *reader) start(ctx context.Context) error {
	if err := errors.Join(r.checkColumns(), r.checkCascades(nil)); err != nil {
		return err
	}
	if err := r.load(); err != nil {
		return err
	}
	for _, n := range r.names() {
		if !r.filter.has(n) { // forget it: if it is included again later, it will have missed changes
			if err := r.forget(n); err != nil {
				return err
			}
		}
	}
	if err := r.applyColumnLists(); err != nil {
		return err
	}
	found, err := r.out.Position(r.part(), &r.at)
	if err != nil {
		return err
	}
	if !found {
		return r.begin(ctx)
	}
	if err = r.resume(ctx); !errors.Is(err, errGap) || r.Snapshot != "when_needed" {
		return err
	}
	r.log.Warn("starting over with new snapshots", "cause", err)
	if err := r.out.Mark(r.part(), nil); err != nil {
		return err
	}
	return r.begin(ctx)
}

// begin starts at the end of the log, and schedules snapshots. It includes the tables known from an earlier run, so
// that a table that has been dropped since gets a truncation event.
func (r *reader) begin(ctx context.Context) error {
	end, err := r.server.logEnd()
	if err != nil {
		return err
	}
	names, err := r.chosenTables()
	if err != nil {
		return err
	}
	if err := r.binlog.open(ctx, end); err != nil {
		return err
	}
	for _, t := range r.tables {
		t.Since = point{}
	}
	if err := r.discover(append(names, r.names()...)); err != nil {
		return err
	}
	r.at = position{point: r.binlog.at, Stamp: r.binlog.stamp, Server: r.server.settings["server_uuid"]}
	return r.mark()
}

// resume continues at the stored position. It returns errGap if the server's log no longer contains that position, or
// any other position that the stored state refers to.
func (r *reader) resume(ctx context.Context) error {
	if id := r.server.settings["server_uuid"]; r.at.Server != "" && r.at.Server != id {
		return fmt.Errorf("the offsets belong to server %s, but this is %q: %w", r.at.Server, id, errGap)
	}
	files, err := r.server.logFiles()
	if err != nil {
		return err
	}
	needed := append([]point{{r.at.File, r.at.Pos + uint64(min(r.at.Steps, 1))}}, slices.Collect(maps.Values(r.at.Prepared))...)
	for _, t := range r.tables {
		if r.at.before(t.Since) {
			needed = append(needed, t.Since)
		}
	}
	for _, p := range needed {
		i := slices.IndexFunc(files, func(end point) bool { return end.File == p.File })
		if i < 0 {
			return fmt.Errorf("the server has no binary log %s, which was purged or is another server's: %w", p.File, errGap)
		}
		if files[i].before(p) {
			return fmt.Errorf("the binary log was read up to %v but ends at %d, so it has lost its tail or is another server's: %w", p, files[i].Pos, errGap)
		}
	}
	// Open the file at its start first, to check that it is the same file. In a different file with the same name, the
	// stored position may be in the middle of an event.
	if err := r.open(ctx, firstPos); err != nil {
		return err
	}
	if r.listed, err = r.chosenTables(); err != nil {
		return err
	}
	if r.listedAt, err = r.server.logEnd(); err != nil {
		return err
	}
	return r.open(ctx, r.at.Pos)
}

// open opens the log file of the current position at the offset pos, and checks that the file was not replaced.
func (r *reader) open(ctx context.Context, pos uint64) error {
	if err := r.binlog.open(ctx, point{r.at.File, pos}); err != nil {
		return err
	}
	if r.at.Stamp != "" && r.at.Stamp != r.binlog.stamp {
		return fmt.Errorf("the offsets are in a %s made by %s, but this one was made by %s, so the log was reset or is another server's: %w",
			r.at.File, r.at.Stamp, r.binlog.stamp, errGap)
	}
	return nil
}

func (r *reader) chosenTables() ([]name, error) {
	names, err := r.server.tables()
	names = slices.DeleteFunc(names, func(n name) bool { return !r.filter.has(n) })
	if err == nil && len(names) == 0 {
		r.log.Warn("no table matches yet: check the database in url, the include and exclude lists, and the user's SELECT privilege")
	}
	return names, err
}

// discover starts to capture tables that may already have rows.
func (r *reader) discover(names []name) error {
	if !r.changesOnly() {
		return r.put(due, names...)
	}
	if err := r.put(altered, names...); err != nil {
		return err
	}
	for _, n := range names {
		t := r.tables[n]
		d, at, err := r.server.define(n)
		if err == nil && len(d.Columns) > 0 {
			t.Since, err = at, r.accept(t, d)
			if err == nil {
				err = r.set(t, following)
			}
		}
		if err != nil {
			return fmt.Errorf("table %v: %w", n, err)
		}
	}
	return nil
}
