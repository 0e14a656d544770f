// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"github.com/millrace/millrace/internal/kafka/acl"
)

// authorize marks the partitions that the sender of r may not read. It runs before each read, so neither a session
// nor a long wait outlasts a right.
func (f *fetching) authorize(r *request) {
	if !f.api.auth.restricts(r) {
		return
	}
	follower := f.replica()
	refused := follower && f.api.auth.authorize(r, acl.ClusterAction, acl.Cluster()) != nil
	var last *partKey // whose topic refused is about
	for i := range f.parts {
		p := &f.parts[i]
		if !follower && (last == nil || p.name != last.name || p.id != last.id) {
			name, known := f.topicOf(p)
			if !known {
				continue
			}
			last, refused = &p.partKey, f.api.auth.authorize(r, acl.Read, acl.Topic(name)) != nil
		}
		if refused {
			p.refused, p.part = true, nil
		}
	}
}

// topicOf returns the name of p's topic, unless p has an id that no topic has.
func (f *fetching) topicOf(p *fetchPart) (string, bool) {
	switch {
	case p.part != nil:
		return p.part.Topic.Name, true
	case byID(f.req):
		return f.api.topicName(p.id)
	default:
		return p.name, true
	}
}
