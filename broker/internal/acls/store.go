// SPDX-License-Identifier: Apache-2.0

// Package acls stores a broker's ACLs in its metadata, and keeps the [acl.Set] that authorizes requests up to date.
package acls

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// maxMatches limits the response to one deletion, which lists an ACL once for each filter that selects it.
const maxMatches = 1_000_000

// A Store holds the ACLs of a broker. It is safe for concurrent use. A change is durable and in effect when its method
// returns.
type Store struct {
	meta *meta.Store
	set  atomic.Pointer[acl.Set]
}

// New returns the ACLs of m.
func New(m *meta.Store) *Store {
	s := &Store{meta: m}
	m.Watch(s.follow)
	return s
}

// Set returns the current ACLs. The pointer stays the same until they change.
func (s *Store) Set() *acl.Set { return s.set.Load() }

func (s *Store) follow(m *meta.Image, records []meta.Record) {
	set := s.Set()
	if records == nil {
		set = new(acl.Set)
		for r := range m.ACLs.All() {
			set = set.With(aclOf(r))
		}
	}
	for _, r := range records {
		switch r := r.(type) {
		case meta.ACL:
			set = set.With(aclOf(r))
		case meta.RemoveACL:
			set = set.Without(aclOf(r.ACL))
		}
	}
	s.set.Store(set)
}

// Create adds ACLs that have passed [acl.ACL.Check], all or none.
func (s *Store) Create(ctx context.Context, acls []acl.ACL) error {
	return s.meta.Change(ctx, func(m *meta.Image) (records []meta.Record, _ error) {
		for _, a := range acls {
			if _, there := m.ACLs.Get(recordOf(a).Key()); !there {
				records = append(records, recordOf(a))
			}
		}
		return records, nil
	})
}

// Delete atomically removes the ACLs that filters select, and returns the matches of each filter.
func (s *Store) Delete(ctx context.Context, filters []acl.Filter) (deleted [][]acl.ACL, err error) {
	err = s.meta.Change(ctx, func(*meta.Image) (records []meta.Record, _ error) {
		deleted = nil
		for _, f := range filters {
			found := s.Set().Matching(f)
			if len(records)+len(found) > maxMatches {
				return nil, fmt.Errorf("%w: the filters select more than %d ACLs", acl.ErrInvalid, maxMatches)
			}
			for _, a := range found {
				records = append(records, meta.RemoveACL{ACL: recordOf(a)})
			}
			deleted = append(deleted, found)
		}
		return records, nil
	})
	return deleted, err
}

// Mirror copies ACLs from the cluster that this broker mirrors. source lists the ACLs of that cluster, and the
// predicate selects the ACLs to handle. Mirror adds the selected ACLs that are missing here, and removes selected
// copies whose originals were deleted. ACLs that clients have created here are kept.
func (s *Store) Mirror(ctx context.Context, source []acl.ACL, within func(acl.ACL) bool) (added, removed []acl.ACL, err error) {
	err = s.meta.Change(ctx, func(m *meta.Image) (records []meta.Record, _ error) {
		added, removed = nil, nil
		wanted := make(map[acl.ACL]bool)
		for _, a := range source {
			r := recordOf(a)
			if _, there := m.ACLs.Get(r.Key()); !there && !wanted[a] && within(a) {
				r.Mirrored = true
				records, added = append(records, r), append(added, a)
			}
			wanted[a] = true
		}
		for r := range m.ACLs.All() {
			if a := aclOf(r); r.Mirrored && !wanted[a] && within(a) {
				records, removed = append(records, meta.RemoveACL{ACL: r}), append(removed, a)
			}
		}
		return records, nil
	})
	return added, removed, err
}

func aclOf(r meta.ACL) acl.ACL {
	return acl.ACL{
		Resource: acl.Resource{Type: acl.Type(r.Resource), Name: r.Name}, Pattern: r.Pattern,
		Principal: r.Principal, Host: r.Host, Operation: acl.Operation(r.Operation), Permission: r.Permission,
	}
}

func recordOf(a acl.ACL) meta.ACL {
	return meta.ACL{
		Resource: kmsg.ACLResourceType(a.Resource.Type), Name: a.Resource.Name, Pattern: a.Pattern,
		Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), Permission: a.Permission,
	}
}
