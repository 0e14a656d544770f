// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// defaultsOf returns the broker's configs according to m.
func (r *Registry) defaultsOf(m *meta.Image) *conf.Defaults {
	d := &conf.Defaults{Node: m.NodeConfigs, Cluster: m.ClusterConfigs, Static: r.Defaults().Static}
	if r.cfg.Cluster {
		d.Node = m.ConfigsOfBroker(r.cfg.Node)
	}
	return d
}

// Defaults returns the broker's configs, which apply to topics and groups that do not override them.
func (r *Registry) Defaults() *conf.Defaults { return r.defaults.Load() }

// SetStatic replaces [Config.Static]. It must be called before requests are served.
func (r *Registry) SetStatic(static map[string]string) {
	r.roles.Lock()
	defer r.roles.Unlock()
	r.defaults.Store(&conf.Defaults{Static: static})
	r.defaults.Store(r.defaultsOf(r.meta.Image()))
}

// A ConfigChange returns changed settings. It must not modify old.
type ConfigChange func(old map[string]string) (map[string]string, error)

// changeConfigs applies the record that decide returns, and then calls apply, unless dry is set. In a cluster the
// topics have the new configs by then, since they follow the metadata.
func (r *Registry) changeConfigs(ctx context.Context, dry bool, decide func(*meta.Image) (meta.Record, error), apply func() error) error {
	if err := r.lockChanges(ctx); err != nil {
		return err
	}
	defer r.unlockChanges()
	err := r.meta.Change(context.WithoutCancel(ctx), func(m *meta.Image) ([]meta.Record, error) {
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

// ChangeTopicConfig changes the configs of a topic. When it returns, the change is in effect and durable. With dry it
// only validates the change.
func (r *Registry) ChangeTopicConfig(ctx context.Context, name string, change ConfigChange, dry bool) error {
	var tm meta.Topic
	return r.changeConfigs(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		var exists bool
		if tm, exists = m.Topics.Get(name); !exists {
			return nil, refusal.New(ErrUnknown, "The topic '%s' does not exist.", name)
		}
		if tm.Configs, err = change(tm.Configs); err != nil {
			return nil, err
		}
		return tm, r.Defaults().CheckTopic(tm.Configs)
	}, func() error {
		if r.log.Info("topic configs changed", "topic", name, "configs", tm.Configs); r.cfg.Cluster {
			return nil
		}
		return r.configure(r.Named(name), r.Defaults(), tm.Configs)
	})
}

// ChangeBrokerConfig is like [Registry.ChangeTopicConfig] for this broker's configs or, if all is set, for the
// cluster-wide configs.
func (r *Registry) ChangeBrokerConfig(ctx context.Context, all bool, change ConfigChange, dry bool) error {
	record := meta.Configs{Scope: meta.ScopeNode}
	if all {
		record.Scope = meta.ScopeCluster
	} else if r.cfg.Cluster {
		record = meta.Configs{Scope: meta.ScopeBroker, Name: strconv.Itoa(int(r.cfg.Node))}
	}
	return r.changeConfigs(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		defaults := r.defaultsOf(m)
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
		if r.log.Info("broker configs changed", "cluster", all, "configs", record.Set); r.cfg.Cluster {
			return nil
		}
		r.defaults.Store(r.defaultsOf(r.meta.Image()))
		for _, t := range r.All() {
			err = errors.Join(err, r.configure(t, r.Defaults(), t.Config().Set))
		}
		return err
	})
}

// configure applies configs to a topic and its logs. The caller holds changeLock or roles.
func (r *Registry) configure(t *Topic, defaults *conf.Defaults, set map[string]string) error {
	now := defaults.ForTopic(maps.Clone(set))
	t.conf.Store(now)
	var errs []error
	for _, p := range t.Partitions() {
		if p.Log == nil {
			continue
		}
		if err := p.Log.Tune(now.Tuning(r.cfg.Flush)); err != nil {
			errs = append(errs, fmt.Errorf("configure %s-%d: %w", t.Name, p.Index, err))
		}
	}
	return errors.Join(errs...)
}
