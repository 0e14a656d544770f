// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Config configures the flows that one process runs.
type Config struct {
	Flows   []Flow                // Required.
	Logger  *slog.Logger          // Default: slog.Default().
	Metrics prometheus.Registerer // Default: no metrics.
}

// A Cluster is one end of a flow.
type Cluster struct {
	// Alias is the cluster's name in topic names and checkpoints. All mirrors must use the same alias for a cluster.
	// Required.
	Alias         string
	Brokers       string    // comma-separated host:port. Required, unless ClientOptions set seed brokers.
	ClientOptions []kgo.Opt // for TLS and SASL; kgo hooks get no byte counts for batches. Default: none.
}

// Off is the value of a flow's CheckpointInterval or HeartbeatInterval that disables checkpoints or heartbeats.
const Off time.Duration = -1

// Transactions says whether a flow writes in transactions.
type Transactions int

const (
	// IfAllowed uses transactions, unless the target rejects the flow's transactional id or does not support them.
	IfAllowed Transactions = iota
	// Always requires transactions. The flow copies nothing while the target rejects them.
	Always
	// Never writes without transactions. After a crash, the records since the last commit are copied again.
	Never
)

// A Flow copies topics from one cluster to another. The lists of topics, groups and configs hold regular expressions,
// which must match a whole name. A nil list selects the default; an empty list matches nothing.
type Flow struct {
	Source, Target Cluster // Required.

	Topics         []string // Default: all.
	ExcludeTopics  []string // Default: .*\.replica. Internal topics of Kafka and of mirrors are never copied.
	Groups         []string // Default: all.
	ExcludeGroups  []string // Default: console-consumer-.*, connect-.*, __.*
	ExcludeConfigs []string // Default: the topic configs about replicas and timestamps.

	// Separator is put between the source's alias and a topic's name to form the name of the copy. Default: ".".
	Separator string
	// IdentityNames gives each copy the same name as its source topic. The flow then adds a header to each record,
	// which keeps the record from being mirrored in a loop. Default: false.
	IdentityNames bool
	// NoLoopHeader omits that header. Use it only if the copies are never mirrored back. Default: false.
	NoLoopHeader bool

	// SyncGroups commits the translated offsets of consumer groups on the target, for groups that have no members
	// there. Default: false.
	SyncGroups bool
	NoConfigs  bool // do not copy changes to topic configs after creating the copy. Default: false.
	// SourceDefaults also copies the configs that a topic inherits from the source's brokers, such as their retention.
	// Default: false.
	SourceDefaults bool
	NoACLs         bool // do not copy ACLs. Default: false.

	NoOffsetSyncs       bool // do not write MirrorMaker 2's offset syncs, which only its tools need. Default: false.
	OffsetSyncsOnTarget bool // write offset syncs to the target. Default: to the source.

	Transactions      Transactions // Default: IfAllowed.
	ReplicationFactor int16        // for the topics that the flow creates. Default: 3, or less on a smaller cluster.

	CommitInterval     time.Duration // at most 30s. Default: 500ms.
	RefreshInterval    time.Duration // how often topics, configs and ACLs are compared. Default: 10s.
	CheckpointInterval time.Duration // how often group offsets are translated; may be Off. Default: 5s.
	HeartbeatInterval  time.Duration // may be Off. Default: 1s.
	// TakeoverAfter is how long the active process may go without a commit before a standby process takes over.
	// Default: 15s.
	TakeoverAfter time.Duration
}

// String returns the name of the flow, as in "west->east".
func (f Flow) String() string { return f.Source.Alias + "->" + f.Target.Alias }

// settings are a validated Flow with its defaults filled in.
type settings struct {
	Flow
	topics, groups, configs filter
	opposite                *settings // the flow from the target to the source, if this process runs it
}

// copies reports whether the flow copies a topic of the source.
func (s *settings) copies(topic string) bool {
	return (s.topics.selects(topic) || s.isHeartbeats(topic) && s.HeartbeatInterval > 0) && !s.isInternal(topic) && !s.cameFromTarget(topic)
}

// Check validates the config and returns all mistakes. It does not connect to any cluster.
func (c Config) Check() error {
	_, err := c.resolve()
	return err
}

func (c Config) resolve() (all []*settings, err error) {
	if len(c.Flows) == 0 {
		return nil, errors.New("no flow is configured")
	}
	for _, f := range c.Flows {
		s, wrong := resolve(f)
		for _, other := range all {
			if other.String() == f.String() {
				wrong = errors.Join(wrong, errors.New("it is configured twice"))
			}
			if other.Source.Alias == f.Target.Alias && other.Target.Alias == f.Source.Alias {
				s.opposite, other.opposite = other, s
				wrong = errors.Join(wrong, s.checkPair())
			}
		}
		if all = append(all, s); wrong != nil {
			err = errors.Join(err, fmt.Errorf("flow %s: %w", f, wrong))
		}
	}
	return all, err
}

func (s *settings) checkPair() error {
	switch o := s.opposite; {
	case s.IdentityNames != o.IdentityNames || s.Separator != o.Separator:
		return fmt.Errorf("it names topics differently from %s, which would create a loop", o)
	case s.IdentityNames && (s.NoLoopHeader || o.NoLoopHeader):
		return errors.New("identity names in both directions need the header that prevents loops")
	}
	return nil
}

var legalName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,100}$`)

func resolve(f Flow) (*settings, error) {
	f.Separator = cmp.Or(f.Separator, ".")
	f.CommitInterval = cmp.Or(f.CommitInterval, 500*time.Millisecond)
	f.RefreshInterval = cmp.Or(f.RefreshInterval, 10*time.Second)
	f.CheckpointInterval = cmp.Or(f.CheckpointInterval, 5*time.Second)
	f.HeartbeatInterval = cmp.Or(f.HeartbeatInterval, time.Second)
	f.TakeoverAfter = cmp.Or(f.TakeoverAfter, 15*time.Second)

	var errs []error
	want := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	want(legalName.MatchString(f.Separator), "separator %q: want letters, digits, '.', '_' or '-'", f.Separator)
	for _, c := range []Cluster{f.Source, f.Target} {
		want(legalName.MatchString(c.Alias) && !strings.Contains(c.Alias, f.Separator),
			"alias %q: want letters, digits, '_' or '-', without the separator %q", c.Alias, f.Separator)
		want(strings.Trim(c.Brokers, ", ") != "" || len(c.ClientOptions) > 0, "cluster %s has no brokers", c.Alias)
	}
	want(f.Source.Alias != f.Target.Alias, "source and target have the same alias")
	want(f.ReplicationFactor >= -1, "replication factor %d: want at least 1, or -1 for the broker's default", f.ReplicationFactor)
	want(f.CommitInterval >= time.Millisecond && f.CommitInterval <= transactionTimeout/2, "commit interval %v: want 1ms to %v", f.CommitInterval, transactionTimeout/2)
	want(f.RefreshInterval > 0 && f.TakeoverAfter >= time.Millisecond, "the refresh interval and the time before a takeover must be positive")
	want(!f.SyncGroups || f.CheckpointInterval > 0, "groups can't be synced without checkpoints")

	s := &settings{Flow: f}
	var topics, groups, configs error
	s.topics, topics = newFilter("topics", listOr(f.Topics, ".*"), listOr(f.ExcludeTopics, `.*\.replica`))
	s.groups, groups = newFilter("groups", listOr(f.Groups, ".*"), listOr(f.ExcludeGroups, "console-consumer-.*", "connect-.*", "__.*"))
	s.configs, configs = newFilter("configs", []string{".*"}, listOr(f.ExcludeConfigs,
		`(leader|follower)\.replication\.throttled\.replicas`, `unclean\.leader\.election\.enable`, `min\.insync\.replicas`, `message\.timestamp\..*`))
	return s, errors.Join(append(errs, topics, groups, configs)...)
}

func listOr(list []string, otherwise ...string) []string {
	if list == nil {
		return otherwise
	}
	return list
}
