// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"
)

// A timeline is a branch of the log. A promoted standby begins a new one, and reuses the LSNs that the old primary
// wrote after the fork. Two standbys may choose the same number, so the fork is part of the identity.
type timeline struct {
	Number int32 `json:"timeline,omitempty"` // 0 in a position that was stored without one
	Fork   lsn   `json:"fork,omitempty"`     // where it begins
}

// A history is a server's timelines, from the first to the current one.
type history []timeline

func (h history) current() timeline { return h[len(h)-1] }

// parseHistory parses a timeline history file. Each line has an ancestor of the current timeline, and the LSN at which
// it ended.
func parseHistory(file string, current int32) (history, error) {
	var h history
	var fork lsn
	for line := range strings.Lines(file) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		t, end := timeline{Fork: fork}, ""
		_, err := fmt.Sscan(line, &t.Number, &end)
		if err != nil || fork.UnmarshalText([]byte(end)) != nil {
			return nil, fmt.Errorf("the history of timeline %d has the malformed line %q", current, line)
		}
		h = append(h, t)
	}
	return append(h, timeline{current, fork}), nil
}

// gap returns why a position is not part of this history, or "".
func (h history) gap(p position) string {
	switch i := slices.Index(h, p.timeline); {
	case p.Number == 0 || i == len(h)-1:
		return ""
	case i < 0:
		return fmt.Sprintf("the server's timeline %d does not descend from the position's timeline, %d since %v: it was restored or has failed over",
			h.current().Number, p.Number, p.Fork)
	case p.LSN > h[i+1].Fork || p.Next >= h[i+1].Fork:
		return fmt.Sprintf("the server has left timeline %d at %v, before the position %v: it was restored, or has failed over to a standby that lagged",
			p.Number, h[i+1].Fork, max(p.LSN, p.Next))
	}
	return ""
}

// proves reports whether a slot shows that a position stored without a timeline is part of this history.
//
// The source has advanced the slot, so the position is on the slot's timeline or a later one. But a slot that is
// created after a failover is on the new timeline too. The slot counts as the source's original if it has been read, or
// is exactly at the position.
func (h history) proves(p position, s *slot) bool {
	for _, t := range h {
		if t.Fork < s.Confirmed {
			p.timeline = t
		}
	}
	return h.gap(p) == "" && (p.timeline == h[0] || s.Decoded || s.Confirmed == p.LSN)
}

// identify returns the identity of a replication session's server.
func (c *conn) identify(ctx context.Context) (identity, error) {
	system, err := pglogrepl.IdentifySystem(ctx, c.pg)
	var file pglogrepl.TimelineHistoryResult
	if err == nil && system.Timeline > 1 {
		file, err = pglogrepl.TimelineHistory(ctx, c.pg, system.Timeline)
	}
	if err != nil {
		return identity{}, fmt.Errorf("identify the server: %w", c.explain(err))
	}
	h, err := parseHistory(string(file.Content), system.Timeline)
	return identity{system.SystemID, h, lsn(system.XLogPos)}, err
}

// An identity identifies a server's log.
type identity struct {
	System  string // identifies the cluster, with its standbys
	History history
	End     lsn
}
