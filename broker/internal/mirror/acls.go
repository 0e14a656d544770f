// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// followACLs copies the source's ACLs on mirror topics, groups and transactional ids, and removes the copies of ACLs
// that the source has deleted.
func (m *Manager) followACLs(ctx context.Context, l pollResult) error {
	if m.cfg.ACLs == nil {
		return nil
	}
	resp, err := acl.Any().Request().RequestWith(ctx, m.source)
	if err == nil && resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("describe the source's ACLs, which needs DESCRIBE on its cluster: %w", err)
	}
	added, removed, err := m.cfg.ACLs.Mirror(ctx, acl.FromDescribed(resp.Resources), func(a acl.ACL) bool { return m.copies(l, a) })
	if err != nil {
		return fmt.Errorf("store the source's ACLs: %w", err)
	}
	for _, a := range added {
		m.log.Info("ACL is created", "acl", a.String(), "by", "the mirror")
	}
	for _, a := range removed {
		m.log.Info("ACL is deleted", "acl", a.String(), "by", "the mirror")
	}
	return nil
}

// copies reports whether an ACL of the source is to be copied. If two clusters mirror each other, only ACLs that name a
// mirror topic are copied. Any other ACL would exist on both sides, and could be copied back after it was deleted.
func (m *Manager) copies(l pollResult, a acl.ACL) bool {
	name, literal := a.Resource.Name, a.Pattern != acl.Prefixed
	switch kind := a.Resource.Type; {
	case a.Check() != nil:
		return false
	case kind == acl.TopicType && literal && name != acl.Wildcard:
		return l.current[name] != nil
	case l.mutual:
		return false
	case kind == acl.TopicType:
		for topic := range l.current {
			if literal || strings.HasPrefix(topic, name) {
				return true
			}
		}
		return false
	case kind == acl.GroupType:
		return !literal || name == acl.Wildcard || m.cfg.SelectGroups.MatchString(name)
	default:
		return kind == acl.TransactionalIDType
	}
}
