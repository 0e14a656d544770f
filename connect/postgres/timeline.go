// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"
)

// A timeline is a branch of the write-ahead log. A promoted standby begins a new timeline, in which it reuses the LSNs
// that the old primary wrote after the fork. Two standbys may choose the same timeline number, so a timeline is
// identified by its number together with its fork.
type timeline struct {
	Number int32 `json:"timeline,omitempty"` // 0 in an old position that was stored without a timeline
	Fork   lsn   `json:"fork,omitempty"`     // the LSN at which the timeline begins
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

// gap returns the reason why a stored position is not part of this history, or "" if it is.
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

// proves reports whether a position that was stored without a timeline is part of this history, judging by the slot s.
//
// The position is taken to be on the timeline that the slot has reached. After a failover, that holds only if s is the
// slot that the source has used, and not a new one with the same name. The slot counts as the same if it has been read
// on this server, or if it is exactly at the position.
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
	System  string // the system identifier, which a primary shares with its standbys
	History history
	End     lsn
}
