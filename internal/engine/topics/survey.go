// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A Finding is a problem or a notice about a topic, found before the application starts.
type Finding struct {
	Topic   string
	Problem string
	Fatal   bool // the application does not start
	Pattern bool // Topic is a pattern, not a name
}

// String returns the finding as a sentence.
func (f Finding) String() string {
	what := "topic"
	if f.Pattern {
		what = "pattern"
	}
	return fmt.Sprintf("%s %q %s", what, f.Topic, f.Problem)
}

// A Survey is the result of comparing a plan's topics with the cluster.
type Survey struct {
	Found       map[string]kafkaio.Topic
	Matches     plan.Matches
	Counts      map[string]int32 // partition counts, actual or planned
	Findings    []Finding
	missing     []plan.Internal
	missingLogs []string
	expiring    []string // internal topics whose retention SetUp turns off
	absent      bool     // a topic that the application does not create is missing
}

func (s *Survey) add(fatal bool, topic, format string, args ...any) {
	s.Findings = append(s.Findings, Finding{Topic: topic, Problem: fmt.Sprintf(format, args...), Fatal: fatal})
}

// Sources describes the source topics of a plan that exist, and resolves its patterns. overlaps lists the topics that
// two sources match.
func Sources(ctx context.Context, c kafkaio.Cluster, p *plan.Plan) (found map[string]kafkaio.Topic, m plan.Matches, overlaps []plan.Overlap, err error) {
	if !p.HasPatterns() {
		found, err = c.Topics(ctx, sourceTopics(p, nil)...)
		return found, nil, nil, err
	}
	all, err := c.AllTopics(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	var names []string
	for name, t := range all {
		if !t.Private {
			names = append(names, name)
		}
	}
	m, overlaps = p.Match(names)
	found = map[string]kafkaio.Topic{}
	for _, name := range sourceTopics(p, m) {
		if t, ok := all[name]; ok {
			found[name] = t
		}
	}
	return found, m, overlaps, nil
}

// sourceTopics lists, sorted, the topics that a plan reads, including repartition topics and the topics of global
// tables.
func sourceTopics(p *plan.Plan, m plan.Matches) []string {
	var topics []string
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		topics = append(topics, sub.Topics(m)...)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// survey describes the plan's topics and collects the findings.
func survey(ctx context.Context, c kafkaio.Cluster, p *plan.Plan) (*Survey, error) {
	s := &Survey{Counts: map[string]int32{}}
	found, matches, overlaps, err := Sources(ctx, c, p)
	if err != nil {
		return nil, err
	}
	s.Matches = matches
	for _, o := range overlaps {
		s.add(true, o.Topic, "%s", o.Problem)
	}
	internals, chosen := p.Internals(matches), chosenSinks(p)
	external := map[string]bool{}
	for _, name := range sourceTopics(p, matches) {
		external[name] = true
	}
	var others []string
	for _, in := range internals {
		delete(external, in.Name)
		others = append(others, in.Name)
	}
	for name := range external {
		delete(chosen, name)
	}
	others = append(others, slices.Sorted(maps.Keys(chosen))...)
	if s.Found, err = c.Topics(ctx, others...); err != nil {
		return nil, err
	}
	for name := range external {
		if t, ok := found[name]; ok {
			s.Found[name] = t
		}
	}
	for _, expr := range p.Patterns() {
		if len(matches[expr]) == 0 {
			s.Findings = append(s.Findings, Finding{Topic: expr, Pattern: true, Problem: "matches no topic yet: matching topics are read once they are created"})
		}
	}
	s.checkSources(p, slices.Sorted(maps.Keys(external)))
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		if _, ok := s.Found[name]; !ok && chosen[name] {
			s.absent = true
			s.add(true, name, "does not exist: the program chooses the partitions of its records, so create it before the application is started")
		}
	}
	if s.fatal() != nil {
		return s, nil // the remaining checks depend on the sources
	}
	s.settleCounts(internals, p.Copartitioned(matches))
	s.checkOwnStores(p)
	if s.checkKeyEncodings(p); s.fatal() == nil {
		s.checkSchemes(p)
	}
	if err := s.checkGlobals(ctx, c, p); err != nil {
		return nil, err
	}
	if err := s.checkLogs(ctx, c, p); err != nil {
		return nil, err
	}
	return s, s.checkInternals(ctx, c, internals)
}

// checkSources notes the partition counts of the source topics, and finds the missing ones.
func (s *Survey) checkSources(p *plan.Plan, names []string) {
	for _, name := range names {
		t, ok := s.Found[name]
		switch {
		case ok:
			s.Counts[name] = t.Partitions
		case slices.Contains(logs(p), name):
			s.missingLogs = append(s.missingLogs, name)
			s.add(false, name, "does not exist: it is created with 1 partition when the application starts")
		default:
			s.absent = true
			s.add(true, name, "does not exist: it is a source topic, so create it before the application is started")
		}
	}
}

// checkInternals finds the internal topics that are missing or do not match the plan.
func (s *Survey) checkInternals(ctx context.Context, c kafkaio.Cluster, internals []plan.Internal) error {
	var there []string
	for _, in := range internals {
		if _, ok := s.Found[in.Name]; ok {
			there = append(there, in.Name)
		}
	}
	configs, err := c.TopicConfigs(ctx, there, []string{cleanupPolicy, retentionMs, retentionBytes, afterMaxMs, timestampType})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(there, func(name string) bool { return kafkaio.Hidden(configs, name) }); i >= 0 {
		s.addHidden(there[i], "all topics that begin with the application's name and a dash")
	}
	for _, in := range internals {
		t, ok := s.Found[in.Name]
		switch n := s.Counts[in.Name]; {
		case !ok && n == 0: // its partition count comes from patterns that match no topic yet
		case !ok:
			s.missing = append(s.missing, in)
			s.add(false, in.Name, "does not exist: it is created with %d partitions when the application starts", n)
		case in.Partitions != 0 && t.Partitions != in.Partitions:
			s.add(true, in.Name, "has %d partitions, not %d, which Repartition asks for: reset the application (delete the topic and the state), or ask for as many as before",
				t.Partitions, in.Partitions)
		case n != 0 && t.Partitions != n:
			s.add(true, in.Name, "has %d partitions, not %d, which its sources %v have: move the state (millrace app rescale APPLICATION --partitions %d), or reset the application (delete the topic and the state)",
				t.Partitions, n, in.Sources, n)
		default:
			s.checkPolicy(in, configs[in.Name])
		}
	}
	return nil
}

// settleCounts derives the partition counts of internal topics. A repartition topic gets the count of the topics that
// it is co-partitioned with. If those are all internal, it gets the count of its largest upstream topic.
func (s *Survey) settleCounts(internals []plan.Internal, groups [][]string) {
	for _, in := range internals {
		if in.Partitions > 0 {
			s.Counts[in.Name] = in.Partitions
		}
	}
	together := map[string][]string{}
	for _, g := range groups {
		for _, name := range g {
			together[name] = g
		}
		s.settleGroup(g)
	}
	for left, stuck := internals, false; len(left) > 0; {
		var later []plan.Internal
		for _, in := range left {
			if s.Counts[in.Name] > 0 {
				continue
			}
			n, all := largest(in.Sources, s.Counts)
			if !all && (!stuck || n == 0) {
				later = append(later, in)
				continue
			}
			s.Counts[in.Name], stuck = n, false
			for _, peer := range together[in.Name] {
				if s.Counts[peer] == 0 {
					s.Counts[peer] = n
				}
			}
		}
		if stuck && len(later) == len(left) {
			s.add(true, left[0].Name, "takes its number of partitions from itself, in a loop: give it another source")
			return
		}
		// A pass without progress means that the topics form a loop. The next pass then gives one of them the count of
		// its sources outside the loop.
		left, stuck = later, len(later) == len(left)
	}
}

// settleGroup gives the repartition topics of a co-partitioned group the count of the group's other topics, which must
// all be equal.
func (s *Survey) settleGroup(group []string) {
	first := ""
	for _, name := range group {
		switch n := s.Counts[name]; {
		case n == 0:
		case first == "":
			first = name
		case n != s.Counts[first]:
			s.add(true, name, "has %d partitions and topic %q, which it is joined or aggregated with, has %d: repartition one of the streams, or give the topics as many partitions as each other. Records keep their partitions when a topic gets more: write them again, all of them, into a new topic", n, first, s.Counts[first])
		}
	}
	for _, name := range group {
		if s.Counts[name] == 0 && first != "" {
			s.Counts[name] = s.Counts[first]
		}
	}
}

// largest returns the highest count of the topics, and whether all have one.
func largest(topics []string, counts map[string]int32) (n int32, all bool) {
	all = true
	for _, t := range topics {
		c, ok := counts[t]
		n, all = max(n, c), all && ok
	}
	return n, all
}

const (
	cleanupPolicy  = "cleanup.policy"
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
	afterMaxMs     = "message.timestamp.after.max.ms"
	timestampType  = "message.timestamp.type"
)

// checkPolicy checks the configs that an internal topic needs in order not to lose records.
func (s *Survey) checkPolicy(in plan.Internal, configs map[string]string) {
	policy := configs[cleanupPolicy]
	compacted := strings.Contains(policy, "compact")
	switch {
	case policy == "": // the broker did not report it
	case in.Changelog && !compacted:
		s.add(true, in.Name, "has %s=%s: a changelog must be compacted, or state is lost with its records", cleanupPolicy, policy)
	case !in.Changelog && compacted:
		s.add(true, in.Name, "has %s=%s: a repartition topic must not be compacted, or records are lost", cleanupPolicy, policy)
	}
	if limit := retention(configs); limit != "" && compacted == in.Changelog {
		s.expiring = append(s.expiring, in.Name)
		s.add(false, in.Name, "has %s, which would delete records that are still needed: the start turns its retention off", limit)
	}
	v := configs[afterMaxMs]
	if ms, err := strconv.ParseInt(v, 10, 64); err == nil && ms < math.MaxInt64 {
		s.add(false, in.Name, "has %s=%s: records with timestamps further in the future are rejected, which ends the application", afterMaxMs, v)
	}
	if v := configs[timestampType]; v == "LogAppendTime" {
		s.add(true, in.Name, "has %s=%s: event times would be lost", timestampType, v)
	}
}

// fatal joins the findings that keep the application from starting.
func (s *Survey) fatal() error { return Fatal(s.Findings) }

// Fatal joins the fatal findings into one error. It returns nil if there are none.
func Fatal(findings []Finding) error {
	var errs []error
	for _, f := range findings {
		if f.Fatal {
			errs = append(errs, errors.New(f.String()))
		}
	}
	return errors.Join(errs...)
}

// chosenSinks returns the topics whose sinks compute the partition of each record themselves, and so need the partition
// count. The value is true if the topic must already exist.
func chosenSinks(p *plan.Plan) map[string]bool {
	chosen := map[string]bool{}
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			if n.Partitioned || n.ByHome {
				chosen[n.Topic] = chosen[n.Topic] || n.Partitioned
			}
		}
	}
	return chosen
}
