// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"net/netip"
	"slices"
)

// A Set holds ACLs and makes authorization decisions. It is immutable, so many goroutines may read it without a lock.
// The zero value is empty.
//
// A decision allocates nothing, and its cost grows with the length of the names, not with the number of ACLs.
type Set struct {
	byType [UserType + 1]tree[patterns] // by the name of the resource
	size   int
}

// patterns holds the ACLs with one resource name.
type patterns struct{ literal, prefixed rules }

// rules holds the ACLs of one pattern, by principal.
type rules = tree[[]rule]

type rule struct {
	ACL
	network netip.Prefix
}

// Len returns the number of ACLs.
func (s *Set) Len() int { return s.size }

// With returns a copy of the set with a added. a must have passed [ACL.Check].
func (s *Set) With(a ACL) *Set { return s.changed(a, rule{a, Network(a.Host)}) }

// Without returns a copy of the set without a.
func (s *Set) Without(a ACL) *Set { return s.changed(a) }

func (s *Set) changed(remove ACL, add ...rule) *Set {
	next := *s
	names := &next.byType[remove.Resource.Type]
	p := names.get(remove.Resource.Name)
	principals := &p.literal
	if remove.Pattern == Prefixed {
		principals = &p.prefixed
	}
	before := principals.get(remove.Principal)
	after := append(slices.DeleteFunc(slices.Clone(before), func(r rule) bool { return r.ACL == remove }), add...)
	principals.put(remove.Principal, after, len(after) > 0)
	names.put(remove.Resource.Name, p, p != patterns{})
	next.size += len(after) - len(before)
	return &next
}

// A Client is a principal at an address.
type Client struct {
	Principal string
	Addr      netip.Addr
}

// A Decision is the result of checking one operation against a Set.
type Decision struct {
	By      *ACL // an ACL that denies the operation, else one that allows it, else nil; read-only
	Guarded bool // the resource has at least one ACL, even if for another principal or operation
}

// Allows reports whether the operation is allowed. ifNoACL is the value of the config allow.everyone.if.no.acl.found.
func (d Decision) Allows(ifNoACL bool) bool {
	if d.By != nil {
		return d.By.Permission == Allow
	}
	return ifNoACL && !d.Guarded
}

// Decide checks whether a client may perform op on a resource.
func (s *Set) Decide(c Client, op Operation, on Resource) (d Decision) {
	s.applying(on, func(principals rules) {
		d.Guarded = true
		d.consider(principals.get(c.Principal), c.Addr, op)
		d.consider(principals.get(Everyone), c.Addr, op)
	})
	return d
}

func (d *Decision) consider(rs []rule, addr netip.Addr, op Operation) {
	for i := range rs {
		r := &rs[i]
		if (d.By == nil || r.Permission == Deny) && r.Covers(op) && (r.Host == Wildcard || r.network.Contains(addr)) {
			d.By = &r.ACL
		}
	}
}

// applying calls the function visit for each pattern that has ACLs and applies to a resource.
func (s *Set) applying(on Resource, visit func(rules)) {
	names := s.byType[on.Type]
	names.prefixes(on.Name, func(p patterns, whole bool) {
		if !p.prefixed.empty() {
			visit(p.prefixed)
		}
		if whole && !p.literal.empty() {
			visit(p.literal)
		}
	})
	if all := names.get(Wildcard).literal; !all.empty() && on.Name != Wildcard {
		visit(all)
	}
}

// AllowsSome reports whether a client may perform op on at least one resource of type t.
func (s *Set) AllowsSome(c Client, op Operation, t Type, ifNoACL bool) bool {
	const fresh = "\xff" // invalid UTF-8: a name that ends with it equals no ACL's name
	allows := func(name string) bool { return s.Decide(c, op, Resource{t, name}).Allows(ifNoACL) }
	if allows(fresh) {
		return true
	}
	for _, principal := range []string{c.Principal, Everyone} {
		for _, a := range s.Matching(Filter{Type: t, Pattern: AnyPattern, Principal: &principal, Operation: AnyOperation, Permission: Allow}) {
			if allows(a.Resource.Name) || allows(a.Resource.Name+fresh) {
				return true
			}
		}
	}
	return false
}

// Matching returns the ACLs that a filter selects, grouped by pattern.
func (s *Set) Matching(f Filter) (found []ACL) {
	collect := func(rs []rule) {
		for i := range rs {
			if f.Matches(rs[i].ACL) {
				found = append(found, rs[i].ACL)
			}
		}
	}
	visit := func(principals rules) {
		if f.Principal != nil {
			collect(principals.get(*f.Principal))
		} else {
			principals.each(collect)
		}
	}
	for t, names := range s.byType {
		switch {
		case f.Type != AnyType && f.Type != Type(t):
		case f.Name != nil:
			s.applying(Resource{Type(t), *f.Name}, visit)
		default:
			names.each(func(p patterns) {
				visit(p.literal)
				visit(p.prefixed)
			})
		}
	}
	return found
}
