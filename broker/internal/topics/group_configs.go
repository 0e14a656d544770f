// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
)

// maxGroupConfigs limits the groups with configs of their own. These groups need not exist, and each takes space in the
// metadata file.
const maxGroupConfigs = 10_000

// ChangeGroupConfig changes the configs of a group, which need not exist. When it returns, the change is in effect and
// durable. With dry it only validates the change.
func (r *Registry) ChangeGroupConfig(ctx context.Context, name string, change ConfigChange, dry bool) error {
	record := meta.Configs{Scope: meta.ScopeGroup, Name: name}
	return r.changeConfigs(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		old, exists := m.GroupConfigs.Get(name)
		if record.Set, err = change(old.Set); err == nil {
			err = r.Defaults().CheckGroup(record.Set)
		}
		if err == nil && !dry && len(record.Set) > 0 && !exists && m.GroupConfigs.Len() >= maxGroupConfigs {
			err = fmt.Errorf("%w: %d groups have configs of their own", conf.ErrInvalid, maxGroupConfigs)
		}
		return record, err
	}, func() error {
		r.log.Info("group configs changed", "group", name, "configs", record.Set)
		return nil
	})
}

// GroupConfig returns the configs that are set on a group, or nil.
func (r *Registry) GroupConfig(name string) map[string]string {
	c, _ := r.meta.Image().GroupConfigs.Get(name)
	return c.Set
}

// ConfiguredGroups returns the groups that have configs of their own, sorted.
func (r *Registry) ConfiguredGroups() []string {
	var names []string
	for c := range r.meta.Image().GroupConfigs.All() {
		names = append(names, c.Name)
	}
	return names
}

// GroupTimes returns the session timeout and the heartbeat interval of a group.
func (r *Registry) GroupTimes(name string) (session, heartbeat time.Duration) {
	set := r.GroupConfig(name)
	if set == nil {
		return r.plainGroup.SessionTimeout, r.plainGroup.HeartbeatInterval
	}
	g := r.defaults.Load().ForGroup(set)
	return g.SessionTimeout, g.HeartbeatInterval
}

// ShareConfig returns the effective configs of a share group.
func (r *Registry) ShareConfig(name string) *conf.Share {
	return r.Defaults().ForShare(r.GroupConfig(name))
}
