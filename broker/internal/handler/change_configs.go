// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// This file has the code that AlterConfigs and IncrementalAlterConfigs share.

// A resource is an owner of configs: a topic, a group, a metrics subscription, this broker, its logger, or all brokers.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// aclResource returns the resource whose ACLs cover the configs.
func (r resource) aclResource() acl.Resource {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		return acl.Topic(r.name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return acl.Group(r.name)
	default:
		return acl.Cluster()
	}
}

// option looks up an option of a resource. It returns an error if the option is unknown or cannot be changed at run
// time.
func (h *configAPI) option(r resource, name string) (*conf.Option, error) {
	o, err := conf.Find(r.kind, name)
	switch {
	case r.kind != kmsg.ConfigResourceTypeBroker:
	case err == nil && o.Fixed, err != nil && h.hooks.IsStaticConfig(name):
		err = invalidRequest("Cannot update these configs dynamically: [%s]", name)
	case err != nil && h.hooks.IsSecurityConfig(name):
		err = invalidRequest("Cannot update these configs dynamically: [%s]. Certificates are reloaded when their files change.", name)
	}
	return o, err
}

// checkValue returns an error if value is invalid for the option.
func (r resource) checkValue(o *conf.Option, name, value string) error {
	err := o.Check(name, value)
	if err != nil && r.kind == kmsg.ConfigResourceTypeBroker {
		return invalidRequest("%v", err) // Kafka's error code for broker configs
	}
	return err
}

var errConfigTwice = invalidRequest("Error due to duplicate config keys")

func nullConfig(name string) error { return invalidRequest("Null value not supported for : %s", name) }

func unknownKind(kind kmsg.ConfigResourceType) error {
	return invalidRequest("Unknown resource type %d", kind)
}

// A resourceChange changes the configs of one resource.
type resourceChange struct {
	resource
	change topics.ConfigChange
}

// changeConfigs applies the changes of a request and returns an error or nil for each. A resource that is named more
// than once is not changed.
func (h *configAPI) changeConfigs(ctx context.Context, r *request, changes []resourceChange, validateOnly bool) []error {
	times := make(map[resource]int)
	for _, c := range changes {
		times[c.resource]++
	}
	errs := make([]error, len(changes))
	for i, c := range changes {
		if times[c.resource] > 1 {
			errs[i] = invalidRequest("Each resource must appear at most once.")
			continue
		}
		if errs[i] = h.auth.authorize(r, acl.AlterConfigs, c.aclResource()); errs[i] != nil {
			continue
		}
		errs[i] = h.changeConfig(ctx, c.resource, c.change, validateOnly)
		if isStorage(codeOf(errs[i])) {
			h.log.Error("alter configs", "kind", c.kind.String(), "name", c.name, "err", errs[i])
		}
	}
	return errs
}

func (h *configAPI) changeConfig(ctx context.Context, r resource, change topics.ConfigChange, validateOnly bool) error {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		if r.name == "" {
			return invalidRequest("Default topic resources are not allowed.")
		}
		if err := topics.CheckName(r.name); err != nil {
			return err
		}
		return h.topics.Configs.ChangeTopic(ctx, r.name, func(old map[string]string) (map[string]string, error) {
			next, err := change(old)
			if err != nil {
				return nil, err
			}
			return conf.ClientChange(old, next)
		}, validateOnly)
	case kmsg.ConfigResourceTypeBroker:
		if r.name != "" {
			if err := h.checkNode(r.name, "Node", "Unexpected broker id, expected %d, but received %s"); err != nil {
				return err
			}
		}
		defer h.hooks.ConfigsChanged()
		return h.topics.Configs.ChangeBroker(ctx, r.name == "", change, validateOnly)
	case kmsg.ConfigResourceTypeGroupConfig:
		if r.name == "" {
			return invalidRequest("Default group resources are not allowed.")
		}
		return h.topics.Configs.ChangeGroup(ctx, r.name, change, validateOnly)
	case kmsg.ConfigResourceTypeClientMetrics:
		return h.changeSubscription(ctx, r.name, change, validateOnly)
	case kmsg.ConfigResourceTypeBrokerLogger:
		return h.changeLogLevel(r.name, change, validateOnly)
	default:
		return unknownKind(r.kind)
	}
}
