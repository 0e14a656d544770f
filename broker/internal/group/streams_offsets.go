// SPDX-License-Identifier: Apache-2.0

package group

import "github.com/millrace/millrace/broker/internal/group/tasks"

func (s *streamsGroup) subscription() map[string]bool {
	if s.empty() {
		return nil
	}
	topics := make(map[string]bool, len(s.layout.Readers))
	for topic := range s.layout.Readers {
		topics[topic] = true
	}
	return topics
}

// checkCommit validates an offset commit of a streams group. It accepts an older member epoch for tasks that the member
// has run continuously since that epoch. So a transaction does not fail if a heartbeat bumps the epoch while its offset
// commit is in flight.
func (s *streamsGroup) checkCommit(e commitEvent) int16 {
	m, epoch := s.members[e.req.MemberID], e.req.Generation
	switch {
	case m == nil:
		return errUnknownMemberID
	case e.txn == nil && e.req.Version < 9:
		return errUnsupportedVersion
	case epoch == m.epoch:
		return errNone
	case epoch > m.epoch:
		return errStaleMemberEpoch
	}
	for i, t := range e.req.Topics {
		subtopology, read := s.layout.Readers[e.names[i]]
		for _, p := range t.Partitions {
			since, runs := m.since[tasks.ID{Subtopology: subtopology, Partition: p.Partition}]
			if e.codes[i] == errNone && (!read || !runs || epoch < since) {
				return errStaleMemberEpoch
			}
		}
	}
	return errNone
}

func (s *streamsGroup) checkFetch(e fetchEvent) int16 {
	switch {
	case e.member == nil || s.members[*e.member] == nil:
		return errUnknownMemberID
	case s.members[*e.member].epoch != e.epoch:
		return errStaleMemberEpoch
	}
	return errNone
}
