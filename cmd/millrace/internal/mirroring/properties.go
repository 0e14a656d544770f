// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/mirror"
)

const (
	defaultPolicy  = "org.apache.kafka.connect.mirror.DefaultReplicationPolicy"
	identityPolicy = "org.apache.kafka.connect.mirror.IdentityReplicationPolicy"
)

// properties holds a MirrorMaker 2 file (mm2.properties). A name with a prefix such as "west->east." applies to one
// replication flow, and a name with a prefix such as "west." applies to one cluster. A name without a prefix applies to
// all flows and clusters.
type properties map[string]string

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// flows returns the enabled flows, and the names of the properties that were never read.
func (p properties) flows(dial dialer) (flows []mirror.Flow, ignored []string, _ error) {
	r := &propertyReader{all: p, used: map[string]bool{}}
	aliases := slices.Compact(slices.Sorted(slices.Values(r.of("").list("clusters"))))
	if len(aliases) < 2 {
		return nil, nil, errors.New("the property clusters must name at least two aliases")
	}
	clusters := map[string]mirror.Cluster{}
	cluster := func(alias string) mirror.Cluster { // lazy: only the clusters of enabled flows need their files and secrets
		if _, ok := clusters[alias]; !ok {
			clusters[alias] = r.of(alias).cluster(dial)
		}
		return clusters[alias]
	}
	for _, source := range aliases {
		for _, target := range aliases {
			if s := r.of(source + "->" + target); source != target && s.is("enabled", false) {
				flows = append(flows, s.flow(cluster(source), cluster(target)))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if !r.used[name] {
			ignored = append(ignored, r.unused(name, aliases, flows, clusters)...)
		}
	}
	if len(flows) == 0 {
		r.errs = append(r.errs, fmt.Errorf("no flow is enabled: set %s->%s.enabled=true", aliases[0], aliases[1]))
	}
	return flows, ignored, errors.Join(r.errs...)
}

// A propertyReader tracks which properties were read, and collects their errors.
type propertyReader struct {
	all  properties
	used map[string]bool
	errs []error
}

// plainName matches the property names that a warning may safely print. Anything else might be part of a private key:
// if a multi-line value lacks a backslash, its next line is parsed as a name.
var plainName = regexp.MustCompile(`^[\w>-]+(\.[\w-]+)+$|^[a-z]{1,20}$`)

// unused handles a property that was never read. It returns the name if the user should be warned. If ignoring the
// property would change which records are copied, it records an error.
func (r *propertyReader) unused(name string, aliases []string, flows []mirror.Flow, clusters map[string]mirror.Cluster) []string {
	owner, rest, _ := strings.Cut(name, ".")
	source, target, ofFlow := strings.Cut(owner, "->")
	_, inUse := clusters[owner]
	switch {
	case ofFlow && (!slices.Contains(aliases, source) || !slices.Contains(aliases, target)):
		r.errs = append(r.errs, fmt.Errorf("%s: the property clusters lacks one of its aliases", name))
	case ofFlow && !slices.ContainsFunc(flows, func(f mirror.Flow) bool { return f.String() == owner }):
	case slices.Contains(aliases, owner) && !inUse:
	case strings.HasSuffix(name, ".filter.class") || name == "transforms" || ofFlow && rest == "transforms":
		r.errs = append(r.errs, fmt.Errorf("%s is not supported, and the mirror would copy other records without it", name))
	case !plainName.MatchString(name):
		r.errs = append(r.errs, errors.New("a line is not a property: is a backslash missing at the end of the line before?"))
	default:
		return []string{name}
	}
	return nil
}

// A scope reads the properties of a flow or of a cluster.
type scope struct {
	*propertyReader
	owner string
}

func (r *propertyReader) of(owner string) scope { return scope{r, owner} }

// lookup returns a property under one of its names. The scope's own property takes precedence over the general one.
func (s scope) lookup(names ...string) (value string, ok bool) {
	for _, prefix := range []string{s.owner + ".", ""} {
		for _, name := range names {
			if v, has := s.all[prefix+name]; has {
				if s.used[prefix+name] = true; !ok {
					value, ok = s.resolve(prefix+name, v), true
				}
			}
		}
	}
	return value, ok
}

func (s scope) text(names ...string) string {
	value, _ := s.lookup(names...)
	return value
}

func (s scope) fail(name, format string, args ...any) {
	s.errs = append(s.errs, fmt.Errorf("%s of %s: %s", name, s.owner, fmt.Sprintf(format, args...)))
}

var reference = regexp.MustCompile(`\$\{(?:env:([^}]+)|file:([^}]+):([^:}]+))\}`)

// resolve replaces ${env:NAME} and ${file:PATH:KEY}, as Kafka's config providers do.
func (s scope) resolve(name, value string) string {
	return reference.ReplaceAllStringFunc(value, func(ref string) (found string) {
		m, ok := reference.FindStringSubmatch(ref), false
		if m[1] != "" {
			found, ok = os.LookupEnv(m[1])
		} else if err := cli.ReadProperties(m[2], func(key, value string) error {
			if key == m[3] {
				found, ok = cli.Unescape(value), true
			}
			return nil
		}); err != nil {
			s.errs = append(s.errs, fmt.Errorf("%s: %w", name, err))
			return ""
		}
		if !ok {
			s.errs = append(s.errs, fmt.Errorf("%s: %s is not set", name, ref))
		}
		return found
	})
}

// list returns nil for a property that is not set.
func (s scope) list(names ...string) []string {
	if value, ok := s.lookup(names...); ok {
		return list(value)
	}
	return nil
}

// list splits at commas, except for commas in the braces of a regular expression.
func list(value string) []string {
	items := []string{}
	for _, item := range listItem.FindAllString(value, -1) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

var listItem = regexp.MustCompile(`(?:\{\d+,\d*\}|[^,])+`)

// oneOf returns the choice that a property names, ignoring case. The first choice is the default.
func (s scope) oneOf(name string, choices ...string) string {
	value := cmp.Or(s.text(name), choices[0])
	at := slices.IndexFunc(choices, func(choice string) bool { return strings.EqualFold(choice, value) })
	if at < 0 {
		s.fail(name, "want one of %s, not %q", strings.Join(slices.DeleteFunc(slices.Clone(choices), func(c string) bool { return c == "" }), ", "), value)
	}
	return choices[max(at, 0)]
}

func (s scope) is(name string, otherwise bool) bool {
	return s.oneOf(name, strconv.FormatBool(otherwise), strconv.FormatBool(!otherwise)) == "true"
}

// number returns 0 for a property that is not set.
func (s scope) number(name string, bits int) int64 {
	value, ok := s.lookup(name)
	n, err := strconv.ParseInt(value, 10, bits)
	if ok && (err != nil || n == 0) {
		s.fail(name, "want a whole number other than 0, not %q", value)
		return 0
	}
	return n
}

// interval reads the properties NAME.enabled and NAME.interval.seconds. As in MirrorMaker 2, a negative interval means
// disabled.
func (s scope) interval(name string) time.Duration {
	seconds := s.number(name+".interval.seconds", 32)
	if !s.is(name+".enabled", true) || seconds < 0 {
		return mirror.Off
	}
	return time.Duration(seconds) * time.Second
}

func (s scope) flow(source, target mirror.Cluster) mirror.Flow {
	// MirrorMaker 2 expects this property on the target cluster. "preparing" is a step in a migration to "enabled".
	once := s.of(target.Alias).oneOf("exactly.once.source.support", "preparing", "enabled", "disabled")
	return mirror.Flow{
		Source: source, Target: target,
		Topics: s.list("topics"), ExcludeTopics: s.list("topics.exclude", "topics.blacklist"),
		Groups: s.list("groups"), ExcludeGroups: s.list("groups.exclude", "groups.blacklist"),
		ExcludeConfigs: s.list("config.properties.exclude", "config.properties.blacklist"),

		Separator:     s.text("replication.policy.separator"),
		IdentityNames: s.oneOf("replication.policy.class", defaultPolicy, identityPolicy) == identityPolicy,
		NoLoopHeader:  !s.is("loop.header.enabled", true),

		SyncGroups: s.is("sync.group.offsets.enabled", false),
		NoConfigs:  !s.is("sync.topic.configs.enabled", true),
		NoACLs:     !s.is("sync.topic.acls.enabled", true),

		SourceDefaults: s.oneOf("use.defaults.from", "target", "source") == "source",

		NoOffsetSyncs:       !s.is("emit.offset-syncs.enabled", true),
		OffsetSyncsOnTarget: s.oneOf("offset-syncs.topic.location", "source", "target") == "target",

		Transactions:      map[string]mirror.Transactions{"enabled": mirror.Always, "disabled": mirror.Never}[once],
		ReplicationFactor: int16(s.number("replication.factor", 16)),

		CommitInterval:     time.Duration(s.number("commit.interval.ms", 32)) * time.Millisecond,
		RefreshInterval:    time.Duration(s.number("refresh.topics.interval.seconds", 32)) * time.Second,
		CheckpointInterval: s.interval("emit.checkpoints"),
		HeartbeatInterval:  s.interval("emit.heartbeats"),
	}
}
