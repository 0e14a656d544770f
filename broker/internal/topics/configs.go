// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// Configs holds the configs of the broker, of its topics and of groups, and changes them. It is safe for concurrent
// use.
type Configs struct {
	meta    *meta.Store
	log     *slog.Logger
	node    int32 // this broker's id
	cluster bool  // meta is a cluster's metadata
	flush   seglog.FlushPolicy

	changes changeLock  // shared with the registry
	roles   sync.Locker // the registry holds it while it applies the metadata of a cluster
	topics  topicFinder

	defaults   atomic.Pointer[conf.Defaults]
	plainGroup conf.Group // the configs of groups that have none of their own; never changes
}

// A topicFinder finds the open topics to which changed configs are applied.
type topicFinder interface {
	Named(name string) *Topic
	All() []*Topic
}

func newConfigs(cfg Config, changes changeLock, roles sync.Locker, topics topicFinder) *Configs {
	c := &Configs{
		meta: cfg.Meta, log: cfg.Logger, node: cfg.Node, cluster: cfg.Cluster, flush: cfg.Flush,
		changes: changes, roles: roles, topics: topics,
	}
	c.SetStatic(cfg.Static)
	c.plainGroup = c.Defaults().ForGroup(nil)
	return c
}

// reload takes the broker's configs from m.
func (c *Configs) reload(m *meta.Image) { c.defaults.Store(c.defaultsOf(m)) }

// defaultsOf returns the broker's configs according to m.
func (c *Configs) defaultsOf(m *meta.Image) *conf.Defaults {
	d := &conf.Defaults{Node: m.NodeConfigs, Cluster: m.ClusterConfigs, Static: c.Defaults().Static}
	if c.cluster {
		d.Node = m.ConfigsOfBroker(c.node)
	}
	return d
}

// Defaults returns the broker's configs, which apply to topics and groups that do not override them.
func (c *Configs) Defaults() *conf.Defaults { return c.defaults.Load() }

// SetStatic replaces [Config.Static]. It must be called before requests are served.
func (c *Configs) SetStatic(static map[string]string) {
	c.roles.Lock()
	defer c.roles.Unlock()
	c.defaults.Store(&conf.Defaults{Static: static})
	c.reload(c.meta.Image())
}

// A ConfigChange returns changed settings. It must not modify old.
type ConfigChange func(old map[string]string) (map[string]string, error)

// commit applies the metadata record that the function decide returns, and then calls the function apply. If dry is
// set, it calls only decide. In a cluster, the topics already have their new configs when apply runs.
func (c *Configs) commit(ctx context.Context, dry bool, decide func(*meta.Image) (meta.Record, error), apply func() error) error {
	if err := c.changes.lock(ctx); err != nil {
		return err
	}
	defer c.changes.unlock()
	err := c.meta.Change(context.WithoutCancel(ctx), func(m *meta.Image) ([]meta.Record, error) {
		record, err := decide(m)
		if err != nil || dry {
			return nil, err
		}
		return []meta.Record{record}, nil
	})
	if meta.Failed(err) || dry {
		return err
	}
	return errors.Join(err, apply())
}

// ChangeTopic changes the configs of a topic. When it returns, the change is in effect and durable. With dry it
// only validates the change.
func (c *Configs) ChangeTopic(ctx context.Context, name string, change ConfigChange, dry bool) error {
	var tm meta.Topic
	return c.commit(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		var exists bool
		if tm, exists = m.Topics.Get(name); !exists {
			return nil, refusal.New(ErrUnknown, "The topic '%s' does not exist.", name)
		}
		if tm.Configs, err = change(tm.Configs); err != nil {
			return nil, err
		}
		return tm, c.Defaults().CheckTopic(tm.Configs)
	}, func() error {
		if c.log.Info("topic configs changed", "topic", name, "configs", tm.Configs); c.cluster {
			return nil
		}
		return c.configure(c.topics.Named(name), c.Defaults(), tm.Configs)
	})
}

// ChangeBroker is like [Configs.ChangeTopic] for this broker's configs or, if all is set, for the
// cluster-wide configs.
func (c *Configs) ChangeBroker(ctx context.Context, all bool, change ConfigChange, dry bool) error {
	record := meta.Configs{Scope: meta.ScopeNode}
	if all {
		record.Scope = meta.ScopeCluster
	} else if c.cluster {
		record = meta.Configs{Scope: meta.ScopeBroker, Name: strconv.Itoa(int(c.node))}
	}
	return c.commit(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		defaults := c.defaultsOf(m)
		where := &defaults.Node
		if all {
			where = &defaults.Cluster
		}
		if record.Set, err = change(*where); err != nil {
			return nil, err
		}
		*where = record.Set
		return record, defaults.Check()
	}, func() (err error) {
		if c.log.Info("broker configs changed", "cluster", all, "configs", record.Set); c.cluster {
			return nil
		}
		c.reload(c.meta.Image())
		for _, t := range c.topics.All() {
			err = errors.Join(err, c.configure(t, c.Defaults(), t.Config().Set))
		}
		return err
	})
}

// configure applies configs to a topic and its logs. The caller holds c.changes or c.roles.
func (c *Configs) configure(t *Topic, defaults *conf.Defaults, set map[string]string) error {
	now := defaults.ForTopic(maps.Clone(set))
	t.conf.Store(now)
	var errs []error
	for _, p := range t.Partitions() {
		if p.Log == nil {
			continue
		}
		if err := p.Log.Tune(now.Tuning(c.flush)); err != nil {
			errs = append(errs, fmt.Errorf("configure %s-%d: %w", t.Name, p.Index, err))
		}
	}
	return errors.Join(errs...)
}
