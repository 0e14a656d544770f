// SPDX-License-Identifier: Apache-2.0

// Package doctor diagnoses missing records, growing lag and repeated rebalances, and suggests remedies.
package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// A Finding is a problem and its remedy.
type Finding struct {
	Problem string `json:"what"`
	Remedy  string `json:"mend"`
	// Past is set if the problem occurred since the application started, but not while the command was watching.
	Past bool `json:"past,omitempty"`
}

// A sample is the state of a group at one moment.
type sample struct {
	at    time.Time
	group groups.Progress
	// stable holds each partition's last stable offset, up to which read_committed consumers can read.
	stable map[groups.TopicPartition]int64
}

// A trend is the change of one partition between the first and the last sample.
type trend struct {
	now           groups.Lag
	in, out       float64 // records per second that were produced (in) and that the group committed (out)
	blocked       bool    // an open transaction blocks the consumer
	alwaysLagging bool    // every sample had lag
}

// diagnoseGroup returns the problems that a group's samples show. The samples are ordered oldest first.
func diagnoseGroup(samples []sample) []Finding {
	last := samples[len(samples)-1]
	var all []Finding
	report := func(remedy, format string, args ...any) {
		all = append(all, Finding{Problem: fmt.Sprintf(format, args...), Remedy: remedy})
	}
	name := last.group.Name
	if f := repeatedRebalances(samples); f != nil {
		all = append(all, *f)
	}
	if len(last.group.Members) == 0 && last.group.Lag > 0 {
		report("start the consumers", "group %s has no members, and a lag of %s", name, cli.Count(last.group.Lag, "record"))
	}
	trends := trendsOf(samples)
	for _, m := range trends {
		at := fmt.Sprintf("%s:%d", m.now.Topic, m.now.Partition)
		switch p := m.now; {
		case p.End < 0:
			report(fmt.Sprintf("millrace topics describe %s", p.Topic), "partition %s has no leader that responds", at)
		case p.Committed >= 0 && p.Committed < p.Start:
			report(fmt.Sprintf("millrace configs alter topic %s --set retention.ms=...  # longer than the consumers may be down", p.Topic),
				"%s of partition %s deleted before they were read", cli.Count(p.Start-p.Committed, "record"), at)
		case p.Committed > p.End:
			report(fmt.Sprintf("millrace offsets reset %s --topic %s --to-earliest --execute  # with the consumers stopped", name, at),
				"offset %d is committed for partition %s, which ends at %d: the topic was re-created, and its records are not being consumed", p.Committed, at, p.End)
		case len(last.group.Members) > 0 && p.Member == "" && p.Lag > 0 && last.group.State == "Stable":
			report(fmt.Sprintf("millrace groups members %s  # does each subscribe to %s?", name, p.Topic),
				"no member consumes partition %s, which has a lag of %s", at, cli.Count(p.Lag, "record"))
		case m.blocked:
			report(fmt.Sprintf("stop the producer, or lower its transaction.timeout.ms: millrace consume %s --partition %d --offset %d --count 1", p.Topic, p.Partition, last.stable[p.TopicPartition]),
				"an open transaction blocks read_committed consumers of partition %s at offset %d", at, last.stable[p.TopicPartition])
		case m.alwaysLagging && m.out == 0 && p.Member != "":
			report(fmt.Sprintf("check the consumer's log for a broker that it is waiting for; otherwise inspect its next record: millrace consume %s --partition %d --offset %d --count 1", p.Topic, p.Partition, max(p.Committed, p.Start)),
				"%s has not committed partition %s for %s, despite a lag of %s", p.Client, at, span(samples).Round(time.Second), cli.Count(p.Lag, "record"))
		}
	}
	return append(all, growingLag(last.group, trends)...)
}

func span(samples []sample) time.Duration { return samples[len(samples)-1].at.Sub(samples[0].at) }

// repeatedRebalances reports a group whose membership keeps changing, or that is rebalancing in most samples. It returns
// nil for a stable group.
func repeatedRebalances(samples []sample) *Finding {
	moved, unsettled := 0, 0
	for i, s := range samples {
		if s.group.State != "Stable" && s.group.State != "Empty" {
			unsettled++
		}
		if i > 0 && !slices.Equal(memberIDs(s.group), memberIDs(samples[i-1].group)) {
			moved++
		}
	}
	if moved < 3 && 2*unsettled <= len(samples) {
		return nil
	}
	g := samples[len(samples)-1].group
	return &Finding{
		Problem: fmt.Sprintf("group %s keeps rebalancing: its members changed %d times within %s, and it was assigning partitions in %d of %d samples",
			g.Name, moved, span(samples).Round(time.Second), unsettled, len(samples)),
		Remedy: "check the members' logs: a member is removed and rejoins if it takes longer than max.poll.interval.ms between polls, or sends no heartbeat for session.timeout.ms",
	}
}

func memberIDs(g groups.Progress) []string {
	var all []string
	for _, m := range g.Members {
		all = append(all, m.Member)
	}
	slices.Sort(all)
	return all
}

func trendsOf(samples []sample) []trend {
	first, last := samples[0], samples[len(samples)-1]
	seconds := max(span(samples).Seconds(), 1e-3)
	var all []trend
	for _, p := range last.group.Partitions {
		m := trend{now: p, alwaysLagging: true}
		for _, s := range samples {
			i := slices.IndexFunc(s.group.Partitions, func(q groups.Lag) bool { return q.TopicPartition == p.TopicPartition })
			m.alwaysLagging = m.alwaysLagging && i >= 0 && s.group.Partitions[i].Lag > 0
		}
		if i := slices.IndexFunc(first.group.Partitions, func(q groups.Lag) bool { return q.TopicPartition == p.TopicPartition }); i >= 0 {
			was := first.group.Partitions[i]
			m.in, m.out = float64(p.End-was.End)/seconds, float64(p.Committed-was.Committed)/seconds
		}
		stable, ok := last.stable[p.TopicPartition]
		m.blocked = ok && stable == first.stable[p.TopicPartition] && stable < p.End && p.Committed >= stable && len(samples) > 1 && m.alwaysLagging
		all = append(all, m)
	}
	return all
}

// growingLag reports lag that grows although the group is consuming.
func growingLag(g groups.Progress, trends []trend) []Finding {
	var in, out, most float64
	var hot groups.TopicPartition
	topics := map[string]int{}
	reading := 0
	for _, m := range trends {
		topics[m.now.Topic]++
		if !m.alwaysLagging || m.out == 0 {
			continue
		}
		reading++
		in, out = in+m.in, out+m.out
		if m.in > most {
			most, hot = m.in, m.now.TopicPartition
		}
	}
	if reading == 0 || in <= 1.1*out {
		return nil
	}
	what := fmt.Sprintf("the lag of group %s is growing: %.0f records are produced per second, and %.0f are consumed", g.Name, in, out)
	partitions := 0
	for _, n := range topics {
		partitions = max(partitions, n)
	}
	switch {
	case reading > 2 && most > in/2:
		return []Finding{{Problem: fmt.Sprintf("%s; most go to partition %s:%d", what, hot.Topic, hot.Partition), Remedy: "more consumers will not help, because each partition has one consumer: spread the keys more evenly, or produce fewer records"}}
	case len(g.Members) < partitions:
		return []Finding{{Problem: what, Remedy: fmt.Sprintf("start more consumers: the group has %d, and can use up to %d", len(g.Members), partitions)}}
	}
	return []Finding{{Problem: what, Remedy: fmt.Sprintf("reduce the work per record, or add partitions and consumers: millrace topics add-partitions %s --to %d", hot.Topic, 2*topics[hot.Topic])}}
}
