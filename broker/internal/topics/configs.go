// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// defaultsOf returns the broker's configs as m has them.
func (r *Registry) defaultsOf(m *meta.Image) *conf.Defaults {
	return &conf.Defaults{Node: m.NodeConfigs, Cluster: m.ClusterConfigs, Static: r.cfg.Static}
}

// Defaults returns the configs of the broker, which hold for topics and groups without their own.
func (r *Registry) Defaults() *conf.Defaults { return r.defaults.Load() }

// SetStatic replaces [Config.Static]. It must be called before requests are served.
func (r *Registry) SetStatic(static map[string]string) {
	r.cfg.Static = static
	r.defaults.Store(r.defaultsOf(r.meta.Image()))
}

// A ConfigChange returns changed settings. It must not modify old.
type ConfigChange func(old map[string]string) (map[string]string, error)

// ChangeTopicConfig changes the configs of a topic. When it returns, the change holds and is durable. With
// dry it only checks the change.
func (r *Registry) ChangeTopicConfig(ctx context.Context, name string, change ConfigChange, dry bool) error {
	if err := r.takeTurn(ctx); err != nil {
		return err
	}
	defer r.endTurn()
	t := r.Named(name)
	if t == nil {
		return refusal.New(ErrUnknown, "The topic '%s' does not exist.", name)
	}
	set, err := change(t.Config().Set)
	if err == nil {
		err = r.defaults.Load().CheckTopic(set)
	}
	if err != nil || dry {
		return err
	}
	tm, _ := r.meta.Image().Topics.Get(name)
	tm.Configs = set
	err = r.record(ctx, tm)
	if meta.Failed(err) {
		return err
	}
	r.log.Info("topic configs changed", "topic", name, "configs", set)
	return errors.Join(err, r.configure(t, r.defaults.Load(), set))
}

// ChangeBrokerConfig changes the configs of this broker, or with cluster those of all brokers, as
// [Registry.ChangeTopicConfig] does.
func (r *Registry) ChangeBrokerConfig(ctx context.Context, cluster bool, change ConfigChange, dry bool) error {
	if err := r.takeTurn(ctx); err != nil {
		return err
	}
	defer r.endTurn()
	defaults := r.defaultsOf(r.meta.Image())
	scope, where := meta.ScopeNode, &defaults.Node
	if cluster {
		scope, where = meta.ScopeCluster, &defaults.Cluster
	}
	set, err := change(*where)
	if err != nil {
		return err
	}
	*where = set
	if err := defaults.Check(); err != nil || dry {
		return err
	}
	err = r.record(ctx, meta.Configs{Scope: scope, Set: set})
	if meta.Failed(err) {
		return err
	}
	r.defaults.Store(defaults)
	r.log.Info("broker configs changed", "cluster", cluster, "configs", set)
	errs := []error{err}
	for _, t := range r.All() {
		errs = append(errs, r.configure(t, defaults, t.Config().Set))
	}
	return errors.Join(errs...)
}

// configure applies configs to a topic and its logs. The caller holds the turn.
func (r *Registry) configure(t *Topic, defaults *conf.Defaults, set map[string]string) error {
	now := defaults.ForTopic(maps.Clone(set))
	t.conf.Store(now)
	var errs []error
	for _, p := range t.Partitions() {
		if err := p.Log.Tune(now.Tuning(r.cfg.Flush)); err != nil {
			errs = append(errs, fmt.Errorf("configure %s-%d: %w", t.Name, p.Index, err))
		}
	}
	return errors.Join(errs...)
}
