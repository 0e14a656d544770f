// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// groupCheck returns a function for [removeRejected] that authorizes op on a group.
func (a *Authorizer) groupCheck(r *request, op acl.Operation) func(id string) error {
	return func(id string) error { return a.authorize(r, op, acl.Group(id)) }
}

// authorizeMember authorizes the heartbeat of a group member that subscribes to topics.
func (a *Authorizer) authorizeMember(r *request, id string, topics []string) error {
	if err := a.authorize(r, acl.Read, acl.Group(id)); err != nil {
		return err
	}
	for _, name := range topics {
		if err := a.authorize(r, acl.Describe, acl.Topic(name)); err != nil {
			return err
		}
	}
	return nil
}

// authorizeGroupTopics returns an error unless the client may describe all topics of a group. The denied topic is named
// in the broker's log, but not in the error.
func (a *Authorizer) authorizeGroupTopics(r *request, topics []string) error {
	for _, name := range topics {
		if a.authorize(r, acl.Describe, acl.Topic(name)) != nil {
			return fmt.Errorf("%.255s needs Describe on each Topic of the group: %w", r.conn.Principal, kerr.TopicAuthorizationFailed)
		}
	}
	return nil
}

// topicFilter returns a function that reports whether the sender of r may see a topic. The group coordinator uses it to
// resolve the sender's regular expression subscription. The function stays valid after the request.
func (a *Authorizer) topicFilter(r *request) group.Sight {
	if !a.Enabled {
		return nil
	}
	who := r.requester()
	return func(topic string) bool { return a.decide(who, acl.Describe, acl.Topic(topic)) }
}

// A PermissionsVersion is a comparable value that changes whenever authorization decisions may have changed.
type PermissionsVersion struct {
	acls   *acl.Set
	minute int64 // a custom authorizer does not announce changes, so its decisions expire each minute
}

// Version returns the current version of the permissions.
func (a *Authorizer) Version() PermissionsVersion {
	v := PermissionsVersion{acls: a.ACLs.Set()}
	if a.Custom != nil {
		v.minute = time.Now().Unix() / 60
	}
	return v
}
