// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// groupCheck returns the check of an operation on groups, for [sift].
func (a *Authorizer) groupCheck(r *request, op acl.Operation) func(id string) error {
	return func(id string) error { return a.authorize(r, op, acl.Group(id)) }
}

// authorizeMember checks the heartbeat of a member that subscribes to topics.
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

// hiddenTopics refuses the description of a group if the client may not describe all its topics. Only the log
// says which topic it is.
func (a *Authorizer) hiddenTopics(r *request, topics []string) error {
	for _, name := range topics {
		if a.authorize(r, acl.Describe, acl.Topic(name)) != nil {
			return fmt.Errorf("%.255s needs Describe on each Topic of the group: %w", r.conn.Principal, kerr.TopicAuthorizationFailed)
		}
	}
	return nil
}

// sightOf returns the topics that the regular expression of r's sender may match. It outlives the request.
func (a *Authorizer) sightOf(r *request) group.Sight {
	if !a.Enabled {
		return nil
	}
	who := r.requester()
	return func(topic string) bool { return a.decide(who, acl.Describe, acl.Topic(topic)) }
}

// A PermissionsVersion changes when decisions may have changed.
type PermissionsVersion struct {
	acls   *acl.Set
	minute int64 // an Authorizer does not say when it changes its mind
}

// Version returns the current version of the permissions.
func (a *Authorizer) Version() PermissionsVersion {
	v := PermissionsVersion{acls: a.ACLs.Set()}
	if a.Custom != nil {
		v.minute = time.Now().Unix() / 60
	}
	return v
}
