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

// ChangeGroup changes the configs of a group, which need not exist. When it returns, the change is in effect and
// durable. With dry it only validates the change.
func (c *Configs) ChangeGroup(ctx context.Context, name string, change ConfigChange, dry bool) error {
	record := meta.Configs{Scope: meta.ScopeGroup, Name: name}
	return c.commit(ctx, dry, func(m *meta.Image) (_ meta.Record, err error) {
		old, exists := m.GroupConfigs.Get(name)
		if record.Set, err = change(old.Set); err == nil {
			err = c.Defaults().CheckGroup(record.Set)
		}
		if err == nil && !dry && len(record.Set) > 0 && !exists && m.GroupConfigs.Len() >= maxGroupConfigs {
			err = fmt.Errorf("%w: %d groups have configs of their own", conf.ErrInvalid, maxGroupConfigs)
		}
		return record, err
	}, func() error {
		c.log.Info("group configs changed", "group", name, "configs", record.Set)
		return nil
	})
}

// Group returns the configs that are set on a group, or nil.
func (c *Configs) Group(name string) map[string]string {
	group, _ := c.meta.Image().GroupConfigs.Get(name)
	return group.Set
}

// ConfiguredGroups returns the groups that have configs of their own, sorted.
func (c *Configs) ConfiguredGroups() []string {
	var names []string
	for group := range c.meta.Image().GroupConfigs.All() {
		names = append(names, group.Name)
	}
	return names
}

// GroupTimes returns the session timeout and the heartbeat interval of a group.
func (c *Configs) GroupTimes(name string) (session, heartbeat time.Duration) {
	set := c.Group(name)
	if set == nil {
		return c.plainGroup.SessionTimeout, c.plainGroup.HeartbeatInterval
	}
	g := c.defaults.Load().ForGroup(set)
	return g.SessionTimeout, g.HeartbeatInterval
}

// ShareConfig returns the effective configs of a share group.
func (c *Configs) ShareConfig(name string) *conf.Share {
	return c.Defaults().ForShare(c.Group(name))
}
