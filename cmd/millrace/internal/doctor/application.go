// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
)

// remedies holds the advice for each reason for which an application drops records.
var remedies = map[string]string{
	"late":                         "the records arrived after the window's grace period: raise Grace, or keep them with Late. The log shows how late they were. Possible causes: out-of-order input, a lagging producer, or a record with a future timestamp",
	"null key":                     "the producer sends records without keys: add keys there, or derive one with GroupBy or SelectKey",
	"null value":                   "the producer sends null values, which the operator's value type cannot represent: read the topic as a table, or use a pointer type",
	"no row to join":               "the table had no row for the key at the record's timestamp: check that both sides have the same keys and declare their event time, or use a left join if misses are expected",
	"negative timestamp":           "the record has no timestamp, or TimeBy returns a negative one: fix the producer or the function; 0 is the lowest valid timestamp",
	"partial match over the limit": "a key has more partial matches than the pattern may keep: bound the pattern with Within, or raise its Limit",
}

// stallRemedy is the advice for an instance that has input but does not commit. It recommends SIGQUIT for the goroutine
// stacks, because an application serves no pprof endpoint.
const stallRemedy = "check the instance's log for an unresponsive broker, and the cluster with millrace brokers list. " +
	"To see where an operator is blocked, run kill -QUIT PID: the process prints all goroutine stacks to standard error and exits"

// maxClockSkew is how far a task's stream time may be ahead of the wall clock without being reported.
const maxClockSkew = 5 * time.Second

// diagnoseApplication returns the problems of an application's instances. It compares the counts of dropped records in
// the two overviews, to distinguish ongoing drops from past ones.
func diagnoseApplication(before, now *running.Overview) []Finding {
	var all []Finding
	report := func(remedy, format string, args ...any) {
		all = append(all, Finding{Problem: fmt.Sprintf(format, args...), Remedy: remedy})
	}
	for _, s := range now.Silent {
		report(remedyFor(s.Error, now.Instances[0].Application), "instance %s does not respond: %s", cmp.Or(s.Address, s.Instance), s.Error)
	}
	earlier := dropCounts(before)
	for n, i := range now.Instances {
		at := cmp.Or(i.Address, i.Instance, "this one")
		switch {
		case i.Error != "":
			report("fix the cause, or set an error policy for failing records: see OnProcessError", "instance %s has failed: %s", at, i.Error)
		case i.Paused:
			report("restart it, or if it runs with --control: curl -X POST http://METRICS-ADDRESS/resume", "instance %s is paused", at)
		}
		if i.Stall != "" {
			report(stallRemedy, "instance %s is stalled: %s", at, i.Stall)
		}
		if n > 0 && i.Topology != now.Instances[0].Topology {
			report("finish the rollout: run the same build on all instances", "instance %s runs a different topology than %s", at, cmp.Or(now.Instances[0].Address, "the first one"))
		}
		if i.Misplaced > 0 {
			report("produce to co-partitioned topics with the same partitioner: librdkafka clients need partitioner=murmur2_random; the application's log names the topics",
				"keys of %s are in the wrong partitions, so records with the same key do not reach the same task", cli.Count(i.Misplaced, "source topic"))
		}
		all = append(all, stalledWatermarks(&i, at)...)
		ahead := streamTimeAhead(&i)
		if ahead != nil {
			all = append(all, *ahead)
		}
		for _, t := range i.Tasks {
			if left := t.ToRestore - t.Restored; !t.Running && left > 0 {
				report("wait. To shorten future restores, keep the data directory and restart instances with the same id", "task %s-%d is restoring its state: %s left", t.Sub, t.Partition, cli.Count(left, "record"))
			}
		}
		for _, s := range i.Steps {
			for _, d := range s.Dropped {
				remedy := cmp.Or(remedies[d.Reason], "the application's log shows an example record")
				switch {
				case d.Failed && len(i.DeadLetters) > 0:
					remedy = fmt.Sprintf("the log and the dead letters show the cause: millrace consume %s --offset -1 --exit --json", i.DeadLetters[0])
				case d.Reason == "late" && ahead != nil:
					remedy = ahead.Remedy
				}
				fresh := d.Count - earlier[dropKey{at, s.Place, d.Reason}]
				f := Finding{Remedy: remedy, Past: fresh <= 0}
				if f.Past {
					fresh = d.Count
				}
				f.Problem = fmt.Sprintf("%s dropped at instance %s: %s, by %s", cli.Count(fresh, "record"), at, d.Reason, s.Place)
				all = append(all, f)
			}
		}
	}
	return all
}

// stalledWatermarks reports the watermarks that have not advanced for at least 10 s.
func stalledWatermarks(i *running.Instance, at string) (all []Finding) {
	for _, w := range i.Watermarks {
		if stalled := i.Stalled(w); stalled >= 10*time.Second {
			all = append(all, Finding{
				Problem: fmt.Sprintf("records of %s are waiting at instance %s: partition %s has held their watermark back for %s", w.Topic, at, w.HeldBy, stalled),
				Remedy:  "check whether that partition's task is restoring, paused, slow or unassigned; millrace txns find-hanging shows hanging transactions",
			})
		}
	}
	return all
}

// streamTimeAhead reports the task whose stream time is furthest ahead of the wall clock, or nil if none is ahead.
func streamTimeAhead(i *running.Instance) *Finding {
	var worst *running.Task
	for n := range i.Tasks {
		if t := &i.Tasks[n]; t.StreamTime > i.Time+maxClockSkew.Milliseconds() && (worst == nil || t.StreamTime > worst.StreamTime) {
			worst = t
		}
	}
	if worst == nil {
		return nil
	}
	by := time.Duration(worst.StreamTime-i.Time) * time.Millisecond
	return &Finding{
		Problem: fmt.Sprintf("the stream time of task %s-%d is %s ahead of the wall clock, because a record had a future timestamp: until the clock catches up, new records are late for its windows", worst.Sub, worst.Partition, by.Round(time.Second)),
		Remedy:  "fix the producer's clock; to reject such records, start the application with --max-ahead 10s or set Config.MaxAhead",
	}
}

// A dropKey identifies a drop counter by instance, operator and reason.
type dropKey struct{ at, place, reason string }

func dropCounts(o *running.Overview) map[dropKey]int64 {
	drops := map[dropKey]int64{}
	for _, i := range o.Instances {
		for _, s := range i.Steps {
			for _, d := range s.Dropped {
				drops[dropKey{cmp.Or(i.Address, i.Instance, "this one"), s.Place, d.Reason}] = d.Count
			}
		}
	}
	return drops
}

// remedyFor returns advice for an unreachable instance, based on the text of the error.
func remedyFor(cause, group string) string {
	switch {
	case strings.Contains(cause, "token"):
		return "start all instances with the same token: --http-token or $MILLRACE_HTTP_TOKEN"
	case strings.Contains(cause, "x509") || strings.Contains(cause, "tls"):
		return "give all instances certificates from the same CA, and append the CA's certificate to each --http-cert file"
	case strings.Contains(cause, "refused"):
		return fmt.Sprintf("restart it. If it is gone for good, its tasks move when its session times out, or immediately with: millrace groups remove-member %s", group)
	}
	return "check that the instance's address is correct and reachable from this machine; --http or Engine.Queries.Address sets it"
}
