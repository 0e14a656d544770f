// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"github.com/millrace/millrace/internal/kafka/acl"
)

// authorize marks the partitions that the sender of r may not read. It runs before each read, so a revoked permission
// also applies to existing sessions and waiting requests.
func (f *fetchOp) authorize(r *request) {
	if !f.api.auth.isRestricted(r) {
		return
	}
	follower := f.claimsFollower()
	rejected := follower && f.api.auth.authorize(r, acl.ClusterAction, acl.Cluster()) != nil
	var last *partKey // the last partition checked; the result holds for its whole topic
	for i := range f.parts {
		p := &f.parts[i]
		if !follower && (last == nil || p.name != last.name || p.id != last.id) {
			name, known := f.topicOf(p)
			if !known {
				continue
			}
			last, rejected = &p.partKey, f.api.auth.authorize(r, acl.Read, acl.Topic(name)) != nil
		}
		if rejected {
			p.denied, p.part = true, nil
		}
	}
}

// topicOf returns the name of p's topic, or false if p has an unknown topic id.
func (f *fetchOp) topicOf(p *fetchPart) (string, bool) {
	switch {
	case p.part != nil:
		return p.part.Topic.Name, true
	case byID(f.req):
		return f.api.topicName(p.id)
	default:
		return p.name, true
	}
}
