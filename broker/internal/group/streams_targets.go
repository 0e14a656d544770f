// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// This file computes the target assignment (the targets) of a streams group. Its inputs are the members and the basis,
// which consists of the group's topics and configs.

// layOut resolves the group's topology against the existing topics, and updates s.layout and s.hash.
func (s *streamsGroup) layOut(topics *Topics) {
	if s.seen == topics {
		return
	}
	h := fnv.New64a()
	for _, name := range tasks.Topics(s.topology) {
		if t := topics.byName[name]; t != nil {
			_, _ = fmt.Fprintf(h, "%s %x %d\n", name, t.ID, t.Partitions)
		}
	}
	if hash := int64(h.Sum64()); hash != s.hash || s.seen == nil {
		s.hash, s.layout = hash, tasks.NewLayout(s.topology, topics.partitionCount)
		if len(s.endpoints) > 0 {
			s.outdateEndpoints()
		}
	}
	s.seen = topics
}

// partitionCount returns 0 for a topic that does not exist.
func (t *Topics) partitionCount(name string) int32 {
	if topic := t.byName[name]; topic != nil {
		return topic.Partitions
	}
	return 0
}

// updateTargets increments the epoch if a member or the basis has changed, and recomputes the targets if they are out
// of date. If the assignment is delayed, it returns a status with the reason.
func (s *streamsGroup) updateTargets(c *core, g *group, cfg conf.Streams, changed bool) *tasks.Status {
	if s.updateBasis(c, g, cfg) || changed {
		s.nextEpoch(c, g)
	}
	switch age := c.nowMs() - s.assignmentTime; {
	case c.timers.Has(timerKey{kind: timerJoin, group: g.id}):
		return tasks.Statusf(tasks.AssignmentDelayed, "The first assignment waits for streams.initial.rebalance.delay.ms.")
	case s.assignmentEpoch >= s.epoch:
	case age >= 0 && age < cfg.AssignmentInterval.Milliseconds():
		return tasks.Statusf(tasks.AssignmentDelayed, "The next assignment waits for streams.assignment.interval.ms.")
	default:
		s.assign(c, g, cfg)
	}
	return nil
}

// updateBasis reports whether the topics or the configs have changed.
func (s *streamsGroup) updateBasis(c *core, g *group, cfg conf.Streams) bool {
	s.layOut(c.topics)
	now := streamsBasis{hash: s.hash, validated: -1, configs: map[string]string{
		"num.standby.replicas":       strconv.Itoa(cfg.Standbys),
		"num.warmup.replicas":        strconv.Itoa(cfg.Warmups),
		"rack.aware.assignment.tags": strings.Join(cfg.Tags, ","),
	}}
	if s.layout.Problem == nil {
		now.validated = s.topology.Epoch
	}
	if now.hash == s.basis.hash && now.validated == s.basis.validated && maps.Equal(now.configs, s.basis.configs) {
		return false
	}
	if p := s.layout.Problem; p != nil {
		c.note(note{text: "streams group is not ready", group: g.id, reason: p.StatusDetail})
	}
	s.basis = now
	return true
}

func (s *streamsGroup) nextEpoch(c *core, g *group) {
	s.epoch++
	c.emit(g, streamsEpochRecord(g.id, s))
}

// assign computes the targets. A member with an older topology gets no tasks, because task ids have a different meaning
// in its topology.
func (s *streamsGroup) assign(c *core, g *group, cfg conf.Streams) {
	ids := s.ids()
	var members []tasks.Member
	for _, id := range ids {
		if m := s.members[id]; m.topologyEpoch == s.topology.Epoch {
			members = append(members, tasks.Member{
				ID: id, Process: m.process, Tags: m.tags, Target: s.targets[id], Lags: s.lags(c, m), Silent: m.silent,
			})
		}
	}
	targets := tasks.Assign(s.layout, members, tasks.Options{
		Standbys: cfg.Standbys, Warmups: cfg.Warmups, AcceptableLag: cfg.AcceptableLag, Tags: cfg.Tags,
		Size: func(id tasks.ID) int64 { return s.changelogEnd(c, id) },
	})
	for _, id := range ids {
		if !maps.Equal(targets[id], s.targets[id]) {
			s.setTarget(c, g, id, targets[id])
		}
	}
	s.setAssigned(c, g, c.nowMs())
	c.note(note{text: "streams group has a new target assignment", group: g.id, generation: s.epoch, members: len(ids)})
}

func (s *streamsGroup) setTarget(c *core, g *group, member string, target tasks.Set) {
	s.targets[member] = target
	c.emit(g, streamsTargetRecord(g.id, member, target))
}

// setAssigned marks the targets as up to date for the group's epoch.
func (s *streamsGroup) setAssigned(c *core, g *group, atMs int64) {
	s.assignmentEpoch, s.assignmentTime = s.epoch, atMs
	c.emit(g, streamsTargetEpochRecord(g.id, s))
}

// unknownOffset marks an unknown sum of offsets, both here and in heartbeats.
const unknownOffset = math.MaxInt64

// lags returns the lag of each task for which m has state. An active task counts as having no lag, because no other
// member could run it sooner.
func (s *streamsGroup) lags(c *core, m *streamsMember) map[tasks.ID]int64 {
	lags := make(map[tasks.ID]int64, len(m.offsets)+len(m.since))
	for id := range m.offsets {
		lags[id] = s.lag(c, m, id)
	}
	for id := range m.since {
		lags[id] = 0
	}
	return lags
}

// lag returns how many records m has to restore for a task. A member reports changelog end offsets only for the tasks
// that it has open.
func (s *streamsGroup) lag(c *core, m *streamsMember, id tasks.ID) int64 {
	offset, ok := m.offsets[id]
	if !ok || offset == unknownOffset {
		return s.changelogEnd(c, id)
	}
	end, ok := m.ends[id]
	if !ok || end < 0 || end == unknownOffset {
		end = s.changelogEnd(c, id)
	}
	return max(0, end-max(0, offset))
}

// changelogEnd returns the sum of the end offsets of a task's changelogs.
func (s *streamsGroup) changelogEnd(c *core, id tasks.ID) (sum int64) {
	for _, topic := range s.layout.Parts[id.Subtopology].Changelogs {
		end, ok := c.cfg.EndOffset(topic, id.Partition)
		if !ok {
			return unknownOffset
		}
		sum += end
	}
	return sum
}

// warmedUp reports whether one of m's warm-up tasks in the current targets has caught up. If m cannot report its
// progress, any warm-up task counts as caught up.
func (s *streamsGroup) warmedUp(c *core, m *streamsMember, cfg conf.Streams) bool {
	for id, role := range s.targets[m.id] {
		if role == tasks.Warmup && (m.silent || s.lag(c, m, id) <= cfg.AcceptableLag) {
			return s.assignmentEpoch == s.epoch
		}
	}
	return false
}
