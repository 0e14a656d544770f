// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// watched gives samples of group "shop", one a second; each changes the one before it.
func watched(n int, change func(i int, g *groups.Progress, stable map[groups.TopicPartition]int64)) []sample {
	var all []sample
	for i := range n {
		s := sample{at: time.Unix(int64(i), 0), stable: map[groups.TopicPartition]int64{}}
		s.group = groups.Progress{Group: groups.Group{Name: "shop", State: "Stable", Members: []groups.Member{{Member: "m1", Client: "c"}}}}
		for p := range int32(4) {
			s.group.Partitions = append(s.group.Partitions, groups.Lag{TopicPartition: groups.TopicPartition{Topic: "orders", Partition: p}, Member: "m1", Client: "c", Committed: 100, End: 100})
		}
		change(i, &s.group, s.stable)
		for p := range s.group.Partitions {
			l := &s.group.Partitions[p]
			l.Lag = max(0, l.End-max(l.Committed, l.Start))
			s.group.Lag += l.Lag
			if _, ok := s.stable[l.TopicPartition]; !ok {
				s.stable[l.TopicPartition] = l.End
			}
		}
		all = append(all, s)
	}
	return all
}

func TestGroupProblemsAreReportedWithRemedies(t *testing.T) {
	type change = func(i int, g *groups.Progress, stable map[groups.TopicPartition]int64)
	for _, test := range []struct {
		name   string
		change change
		what   string // "": nothing is wrong
		remedy string
	}{
		{"all is well", func(int, *groups.Progress, map[groups.TopicPartition]int64) {}, "", ""},
		{"a lag that shrinks", func(i int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Partitions[0].End, g.Partitions[0].Committed = 9000, int64(1000*i)
		}, "", ""},
		{"nobody runs", func(_ int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Members, g.State, g.Partitions[1].End, g.Partitions[1].Member = nil, "Empty", 150, ""
		}, "group shop has no members, and a lag of 50 records", "start the consumers"},
		{"members come and go", func(i int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Members[0].Member = fmt.Sprint("m", i)
		}, "keeps rebalancing: its members changed 5 times", "max.poll.interval.ms"},
		{"retention was faster", func(_ int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Partitions[2].Start, g.Partitions[2].End = 130, 130
		}, "30 records of partition orders:2 deleted before they were read", "configs alter topic orders --set retention.ms"},
		{"the topic was made anew", func(_ int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Partitions[3].End = 7
		}, "offset 100 is committed for partition orders:3, which ends at 7", "millrace offsets reset shop --topic orders:3 --to-earliest"},
		{"a partition without a member", func(_ int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Partitions[0].Member, g.Partitions[0].End = "", 101
		}, "no member consumes partition orders:0, which has a lag of 1 record", "millrace groups members shop"},
		{"a record that nobody gets over", func(i int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			g.Partitions[1].End = int64(200 + i)
		}, "c has not committed partition orders:1 for 5s", "millrace consume orders --partition 1 --offset 100 --count 1"},
		{"a transaction that stays open", func(i int, g *groups.Progress, stable map[groups.TopicPartition]int64) {
			g.Partitions[1].End, stable[g.Partitions[1].TopicPartition] = int64(200+i), 100
		}, "an open transaction blocks read_committed consumers of partition orders:1 at offset 100", "transaction.timeout.ms"},
		{"no leader", func(_ int, g *groups.Progress, _ map[groups.TopicPartition]int64) { g.Partitions[1].End = -1 }, "partition orders:1 has no leader", "millrace topics describe orders"},
		{"too few consumers", func(i int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			for p := range g.Partitions {
				g.Partitions[p].End, g.Partitions[p].Committed = int64(1000+100*i), int64(100+50*i)
			}
		}, "the lag of group shop is growing: 400 records are produced per second, and 200 are consumed", "start more consumers: the group has 1, and can use up to 4"},
		{"one key has it all", func(i int, g *groups.Progress, _ map[groups.TopicPartition]int64) {
			for p := range g.Partitions {
				g.Partitions[p].End, g.Partitions[p].Committed = int64(1000+10*i), int64(100+5*i)
			}
			g.Partitions[2].End = int64(1000 + 900*i)
		}, "most go to partition orders:2", "spread the keys"},
	} {
		got := diagnoseGroup(watched(6, test.change))
		if test.what == "" && len(got) > 0 || test.what != "" && (len(got) != 1 || !strings.Contains(got[0].Problem, test.what) || !strings.Contains(got[0].Remedy, test.remedy)) {
			t.Errorf("%s: %+v, want %q with %q", test.name, got, test.what, test.remedy)
		}
	}
}
