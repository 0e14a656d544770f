// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// survey returns a savepoint that lists the application's topics, without offsets and records.
func survey(ctx context.Context, c *topicadmin.Cluster) (s *Savepoint, err error) {
	s = &Savepoint{Application: c.App()}
	if s.Cluster, err = c.Kafka.ID(ctx); err != nil {
		return nil, err
	}
	all, err := c.Kafka.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	if s.Layout, err = readLayout(ctx, c, all); err != nil {
		return nil, err
	}
	roles := rolesOf(s.Application, s.Layout, all)
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		found, ok := all[name]
		if !ok {
			return nil, fmt.Errorf("topic %q of application %s does not exist", name, s.Application)
		}
		s.Topics = append(s.Topics, &Topic{Name: name, ID: found.ID, Role: roles[name], Partitions: make([]Partition, found.Partitions)})
	}
	s.Others = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return roles[name] != "" })
	return s, s.readConfigs(ctx, c)
}

// readLayout returns the layout of an application of which a savepoint can be taken. all holds the cluster's topics.
func readLayout(ctx context.Context, c *topicadmin.Cluster, all map[string]kafkaio.Topic) (l *layout.Layout, _ error) {
	app := c.App()
	if err := cmp.Or(layout.CheckRestored(app, all), CheckRescaled(app, all)); err != nil {
		return nil, err
	}
	switch err := layout.Load(ctx, c.Kafka, plan.LayoutTopic(app), all, &l); {
	case err != nil:
		return nil, err
	case l == nil:
		return nil, fmt.Errorf("%w: %s has never run there, or has no state. \"millrace offsets reset\" rewinds an application without state", ErrNoLayout, app)
	case l.Version != layout.Version:
		return nil, fmt.Errorf("application %s has a layout of version %d: use the millrace command of its release", app, l.Version)
	case l.Outputs == nil:
		return nil, fmt.Errorf("application %s %w: start it once, built with this release", app, ErrOlderRelease)
	}
	return l, nil
}

// CheckRescaled fails if a rescale is unfinished. found holds the topics that exist.
func CheckRescaled(app string, found map[string]kafkaio.Topic) error {
	if _, ok := found[plan.RescaleTopic(app)]; ok {
		return fmt.Errorf("a rescale of application %s is not finished: resume or cancel it with millrace app rescale", app)
	}
	return nil
}

// rolesOf returns the application's topics. all holds the cluster's topics.
func rolesOf(app string, l *layout.Layout, all map[string]kafkaio.Topic) map[string]Role {
	roles := map[string]Role{}
	addIfExists := func(name string, role Role) {
		if _, ok := all[name]; ok {
			roles[name] = role
		}
	}
	for _, name := range l.Outputs.Topics {
		addIfExists(name, Output)
	}
	for name := range l.Sources {
		if roles[name] == Output {
			roles[name] = ReadBack
		} else {
			roles[name] = Input
		}
		addIfExists(plan.BacklogTopic(app, name), Repartition)
	}
	for _, in := range l.Internals {
		if roles[in.Name] = Repartition; in.Changelog {
			roles[in.Name] = Changelog
		}
	}
	addIfExists((&plan.Plan{App: app}).Replays(), Changelog)
	return roles
}

// readConfigs sets the settings of the internal topics, and finds the topics that are copied whole.
func (s *Savepoint) readConfigs(ctx context.Context, c *topicadmin.Cluster) error {
	settings, err := c.SettingsOf(ctx, s.Names(Role.IsInternal))
	if err != nil {
		return err
	}
	policies, err := CleanupPolicies(ctx, c, s.Names(Role.IsOutput))
	for _, t := range s.Topics {
		t.Settings, t.Whole = settings[t.Name], t.Role == Changelog || policies[t.Name].Compacts()
	}
	return err
}

// Names lists the topics that have certain roles.
func (s *Savepoint) Names(has func(Role) bool) (names []string) {
	for _, t := range s.Topics {
		if has(t.Role) {
			names = append(names, t.Name)
		}
	}
	return names
}

// A CleanupPolicy is the value of a topic's cleanup.policy.
type CleanupPolicy string

// Compacts reports whether the brokers remove a record when a later one has its key.
func (p CleanupPolicy) Compacts() bool { return strings.Contains(string(p), "compact") }

// Deletes reports whether the brokers remove records by age or size.
func (p CleanupPolicy) Deletes() bool { return strings.Contains(string(p), "delete") }

// CleanupPolicies returns the policies of those topics that exist.
func CleanupPolicies(ctx context.Context, c *topicadmin.Cluster, names []string) (map[string]CleanupPolicy, error) {
	const key = "cleanup.policy"
	configs, err := c.Kafka.TopicConfigs(ctx, names, []string{key})
	policies := map[string]CleanupPolicy{}
	for name, of := range configs {
		if kafkaio.Hidden(configs, name) {
			return nil, fmt.Errorf("it is unknown whether topic %q is compacted: grant DescribeConfigs on it", name)
		}
		policies[name] = CleanupPolicy(of[key])
	}
	return policies, err
}
