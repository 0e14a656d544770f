// SPDX-License-Identifier: Apache-2.0

// Package doctor finds why records are missing, a lag grows, or a group never comes to rest, and says what mends it.
package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// A Finding is something wrong, and what mends it.
type Finding struct {
	What string `json:"what"`
	Mend string `json:"mend"`
	// Past says that it has happened since the application's start, and not while it was watched.
	Past bool `json:"past,omitempty"`
}

// A sample is how a group was at one moment.
type sample struct {
	at    time.Time
	group groups.Progress
	// stable are the ends for readers of committed records only.
	stable map[groups.TopicPartition]int64
}

// movement is what became of one partition between the first and the last sample.
type movement struct {
	now        groups.Lag
	in, out    float64 // records per second: written, and committed as read
	held       bool    // by an open transaction
	alwaysBusy bool    // there was a lag all the time
}

// ofGroup judges the samples of a group, the oldest first.
func ofGroup(samples []sample) []Finding {
	last := samples[len(samples)-1]
	var all []Finding
	say := func(mend, what string, args ...any) {
		all = append(all, Finding{What: fmt.Sprintf(what, args...), Mend: mend})
	}
	name := last.group.Name
	if f := unrest(samples); f != nil {
		all = append(all, *f)
	}
	if len(last.group.Members) == 0 && last.group.Lag > 0 {
		say("start the consumers", "no member of group %s runs, and %s wait", name, cli.Count(last.group.Lag, "record"))
	}
	moves := movements(samples)
	for _, m := range moves {
		at := fmt.Sprintf("%s:%d", m.now.Topic, m.now.Partition)
		switch p := m.now; {
		case p.End < 0:
			say(fmt.Sprintf("millrace topics describe %s", p.Topic), "partition %s has no leader that answers", at)
		case p.Committed >= 0 && p.Committed < p.Start:
			say(fmt.Sprintf("millrace configs alter topic %s --set retention.ms=...  # longer than the consumers may be away", p.Topic),
				"%s of partition %s deleted before they were read", cli.Count(p.Start-p.Committed, "record"), at)
		case p.Committed > p.End:
			say(fmt.Sprintf("millrace offsets reset %s --topic %s --to-earliest --execute  # with the consumers stopped", name, at),
				"offset %d is committed of partition %s, which ends at %d: the topic was made anew, and its records are not read", p.Committed, at, p.End)
		case len(last.group.Members) > 0 && p.Member == "" && p.Lag > 0 && last.group.State == "Stable":
			say(fmt.Sprintf("millrace groups members %s  # does each subscribe to %s?", name, p.Topic),
				"no member reads partition %s, where %s wait", at, cli.Count(p.Lag, "record"))
		case m.held:
			say(fmt.Sprintf("end the producer, or lower its transaction.timeout.ms: millrace consume %s --partition %d --offset %d --count 1", p.Topic, p.Partition, last.stable[p.TopicPartition]),
				"a transaction that stays open holds back readers of partition %s at offset %d", at, last.stable[p.TopicPartition])
		case m.alwaysBusy && m.out == 0 && p.Member != "":
			say(fmt.Sprintf("its log may name a broker that it waits for; if not, look at its next record: millrace consume %s --partition %d --offset %d --count 1", p.Topic, p.Partition, max(p.Committed, p.Start)),
				"%s has committed nothing of partition %s for %s, where %s wait", p.Client, at, span(samples).Round(time.Second), cli.Count(p.Lag, "record"))
		}
	}
	return append(all, tooSlow(last.group, moves)...)
}

func span(samples []sample) time.Duration { return samples[len(samples)-1].at.Sub(samples[0].at) }

// unrest tells of members that come and go.
func unrest(samples []sample) *Finding {
	moved, unsettled := 0, 0
	for i, s := range samples {
		if s.group.State != "Stable" && s.group.State != "Empty" {
			unsettled++
		}
		if i > 0 && !slices.Equal(ids(s.group), ids(samples[i-1].group)) {
			moved++
		}
	}
	if moved < 3 && 2*unsettled <= len(samples) {
		return nil
	}
	g := samples[len(samples)-1].group
	return &Finding{
		What: fmt.Sprintf("group %s does not come to rest: its members have changed %d times within %s, and it was assigning partitions %d times of %d",
			g.Name, moved, span(samples).Round(time.Second), unsettled, len(samples)),
		Mend: "look into the members' logs: a member that takes longer than max.poll.interval.ms for what it has polled, or is silent for session.timeout.ms, is left out and joins again",
	}
}

func ids(g groups.Progress) []string {
	var all []string
	for _, m := range g.Members {
		all = append(all, m.Member)
	}
	slices.Sort(all)
	return all
}

func movements(samples []sample) []movement {
	first, last := samples[0], samples[len(samples)-1]
	seconds := max(span(samples).Seconds(), 1e-3)
	var all []movement
	for _, p := range last.group.Partitions {
		m := movement{now: p, alwaysBusy: true}
		for _, s := range samples {
			i := slices.IndexFunc(s.group.Partitions, func(q groups.Lag) bool { return q.TopicPartition == p.TopicPartition })
			m.alwaysBusy = m.alwaysBusy && i >= 0 && s.group.Partitions[i].Lag > 0
		}
		if i := slices.IndexFunc(first.group.Partitions, func(q groups.Lag) bool { return q.TopicPartition == p.TopicPartition }); i >= 0 {
			was := first.group.Partitions[i]
			m.in, m.out = float64(p.End-was.End)/seconds, float64(p.Committed-was.Committed)/seconds
		}
		stable, ok := last.stable[p.TopicPartition]
		m.held = ok && stable == first.stable[p.TopicPartition] && stable < p.End && p.Committed >= stable && len(samples) > 1 && m.alwaysBusy
		all = append(all, m)
	}
	return all
}

// tooSlow tells of a lag that grows although records are read.
func tooSlow(g groups.Progress, moves []movement) []Finding {
	var in, out, most float64
	var hot groups.TopicPartition
	topics := map[string]int{}
	reading := 0
	for _, m := range moves {
		topics[m.now.Topic]++
		if !m.alwaysBusy || m.out == 0 {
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
	what := fmt.Sprintf("the lag of group %s grows: %.0f records come each second, and %.0f are read", g.Name, in, out)
	partitions := 0
	for _, n := range topics {
		partitions = max(partitions, n)
	}
	switch {
	case reading > 2 && most > in/2:
		return []Finding{{What: fmt.Sprintf("%s; most come into partition %s:%d", what, hot.Topic, hot.Partition), Mend: "more consumers don't help, as one reads each partition: spread the keys, or write in fewer records"}}
	case len(g.Members) < partitions:
		return []Finding{{What: what, Mend: fmt.Sprintf("start more consumers: there are %d, and up to %d have work", len(g.Members), partitions)}}
	}
	return []Finding{{What: what, Mend: fmt.Sprintf("have each consumer do less for a record, or add partitions and consumers: millrace topics add-partitions %s --to %d", hot.Topic, 2*topics[hot.Topic])}}
}
