// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A survey is one comparison of the program's plan with the topics that Kafka Streams ("Java" below) has left in the
// cluster.
type survey struct {
	*takeOver
	topics   map[string]kafkaio.Topic // all topics of the cluster
	stores   []*store
	ours     []string // internal topics of the plan
	strays   []string // topics that are named like internal topics but are not in the plan
	problems []string
	optional []string // topics whose problem the user can accept by listing them in Config.Without
}

func (t *takeOver) survey(ctx context.Context) (*survey, error) {
	s := &survey{takeOver: t, stores: storesOf(t.Plan)}
	findings, err := topics.Preflight(ctx, t.Cluster, t.Plan, t.Policies)
	if err != nil {
		return nil, err
	}
	for _, f := range findings {
		if f.Fatal && !topics.Adoptable(t.Plan, f) {
			s.reject("%s", f)
		}
	}
	if s.topics, err = t.Cluster.AllTopics(ctx); err != nil {
		return nil, err
	}
	for _, in := range t.Plan.Internals(nil) {
		s.ours = append(s.ours, in.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(s.topics)) {
		if internal(t.Plan.App, name) && !slices.Contains(s.ours, name) {
			s.strays = append(s.strays, name)
		}
	}
	return s, nil
}

// internal reports whether a topic is named like an internal topic that Kafka Streams creates for an application.
func internal(app, topic string) bool {
	rest, ok := strings.CutPrefix(topic, app+"-")
	foreignKey := strings.HasSuffix(rest, "-topic") && strings.Contains(strings.ToLower(rest), "-subscription-re")
	ours := strings.HasPrefix(rest, "millrace.")
	return ok && !ours && (isChangelog(rest) || strings.HasSuffix(rest, "-repartition") || foreignKey)
}

func isChangelog(topic string) bool { return strings.HasSuffix(topic, "-changelog") }

// nameIn extracts the name of the store or operator from the name of an internal topic.
func (s *survey) nameIn(topic string) string {
	return topic[len(s.Plan.App)+1 : strings.LastIndex(topic, "-")]
}

func (s *survey) reject(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// miss notes that a topic belongs to only one of the two programs, Java or this one. That is a problem unless
// Config.Without lists the topic.
func (s *survey) miss(topic, format string, args ...any) {
	if !slices.Contains(s.Without, topic) {
		s.optional = append(s.optional, topic)
		s.reject(format, args...)
	}
}

// verdict returns all problems as one error.
func (s *survey) verdict() error {
	if len(s.problems) == 0 {
		return nil
	}
	text := "\n- " + strings.Join(s.problems, "\n- ")
	if len(s.optional) > 0 {
		text += "\nTo continue without the topics that only one of the programs has: --take-over-without " +
			strings.Join(slices.Concat(s.Without, s.optional), ",") + " (Config.TakeOverWithout)"
	}
	return fmt.Errorf("%w:%s", ErrRefused, text)
}

// taken lists the stores that get Java's rows.
func (s *survey) taken() (names []string) {
	for _, st := range s.stores {
		if st.records() > 0 {
			names = append(names, st.Name)
		}
	}
	return names
}

// awaitTransactions waits until Java's transactions have ended, because an open transaction hides the committed records
// after it.
func (s *survey) awaitTransactions(ctx context.Context) error {
	var parts []kafkaio.Partition
	for _, topic := range slices.Concat(s.ours, s.strays) {
		if !slices.Contains(s.Without, topic) {
			parts = append(parts, s.partitions(topic)...)
		}
	}
	_, err := s.Cluster.Settled(ctx, parts, func(open []kafkaio.Partition) {
		s.Log.Warn("waiting for a transaction of Kafka Streams to time out; 'millrace txns find-hanging' shows those that never do", "partitions", open)
	})
	return err
}

// checkStores finds the stores of either program that have no matching store in the other.
func (s *survey) checkStores(ctx context.Context) error {
	for _, st := range s.stores {
		if err := s.checkStore(ctx, st); err != nil {
			return err
		}
	}
	for _, topic := range s.strays {
		if !isChangelog(topic) {
			continue
		}
		used, err := s.hasUnread(ctx, topic)
		if err != nil {
			return err
		}
		if used {
			s.miss(topic, "Java's store %q has state, and the topology has no store of that name", s.nameIn(topic))
		}
	}
	for _, topic := range s.Without {
		empty := func(st *store) bool { return st.changelog == topic && st.records() == 0 }
		if !slices.Contains(s.strays, topic) && !slices.ContainsFunc(s.stores, empty) {
			s.reject("TakeOverWithout names %q, which is not an internal topic that only one of the programs has", topic)
		}
	}
	return nil
}

func (s *survey) checkStore(ctx context.Context, st *store) error {
	if _, ok := s.topics[st.changelog]; !ok && st.Java.Source == "" {
		if !st.Java.Optional {
			s.miss(st.changelog, "store %q (%s) would begin empty: Java has no changelog of that name", st.Name, st.Site)
		}
		return nil
	}
	if st.rows == nil {
		used, err := s.hasUnread(ctx, st.changelog)
		if used {
			s.reject("store %q (%s) stores its rows in another format than Java's: to start it empty, give it another name or delete the topic %s", st.Name, st.Site, st.changelog)
		}
		return err
	}
	err := s.scanRows(ctx, st, st.changelog)
	if err == nil && st.Java.Source != "" && !slices.ContainsFunc(st.scans, func(c *scan) bool { return c.endsWithJava }) {
		st.copied = true
		err = s.scanRows(ctx, st, st.Java.Source)
	}
	if err == nil && !st.copied {
		err = s.checkKind(ctx, st)
	}
	if bad, ok := errors.AsType[*mismatch](err); ok {
		s.reject("store %q (%s): %v", st.Name, st.Site, bad)
		return nil
	}
	return err
}

// A mismatch is an error that explains why a topic's contents do not match the program.
type mismatch struct{ error }

// mismatchAt wraps cause in a mismatch that names the record. A temporary error that is unrelated to the record does
// not become a mismatch.
func mismatchAt(p kafkaio.Partition, r *plan.Raw, cause error) error {
	if errors.Is(cause, schemabinding.ErrUnavailable) {
		return cause
	}
	return &mismatch{fmt.Errorf("%s, offset %d: %w", p, r.Offset, cause)}
}

// versionedLag is what Java adds to the history retention of a versioned store to get the min.compaction.lag.ms of its
// changelog.
const versionedLag = 24 * 60 * 60 * 1000

// checkKind detects that Java has another kind of store where the program has a key-value store. Decoding cannot show
// this, because the serdes may accept any bytes.
func (s *survey) checkKind(ctx context.Context, st *store) error {
	if st.kind != statestore.KindKeyValue || st.records() == 0 {
		return nil
	}
	const policy, lag = "cleanup.policy", "min.compaction.lag.ms"
	found, err := s.Cluster.TopicConfigs(ctx, []string{st.changelog}, []string{policy, lag})
	if err != nil {
		return err
	}
	configs := found[st.changelog]
	if configs[policy] != "compact" && !slices.ContainsFunc(st.scans, func(c *scan) bool { return c.plainKeys }) {
		return &mismatch{fmt.Errorf("it is a key-value store, and Java's has windows or sessions, by the keys and the %s of %s", policy, st.changelog)}
	}
	if ms, _ := strconv.ParseInt(configs[lag], 10, 64); ms > versionedLag {
		return &mismatch{fmt.Errorf("the store in Java is versioned, by %s=%d of %s; if it is not, set that to a day or less", lag, ms, st.changelog)}
	}
	return nil
}
