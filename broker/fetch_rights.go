// SPDX-License-Identifier: Apache-2.0

package broker

import "github.com/millrace/millrace/internal/acl"

// authorize marks the partitions that the sender of r may not read. It runs before each read, so neither a session
// nor a long wait outlasts a right.
func (f *fetching) authorize(r *request) {
	if !f.b.restricts(r) {
		return
	}
	follower := f.replica()
	refused := follower && f.b.authorize(r, acl.ClusterAction, acl.Cluster()) != nil
	name, known := "", true
	for i := range f.parts {
		p := &f.parts[i]
		if !follower && (i == 0 || p.name != f.parts[i-1].name || p.id != f.parts[i-1].id) {
			name, known = p.name, true
			if byID(f.req) {
				name, known = f.b.topicName(p.id)
			}
			refused = known && f.b.authorize(r, acl.Read, acl.Topic(name)) != nil
		}
		if refused || !known { // a session may still hold a partition of a topic that is being deleted
			p.refused, p.part = refused, nil
		}
	}
}
