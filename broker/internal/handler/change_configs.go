// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// What AlterConfigs and IncrementalAlterConfigs have in common.

// A resource has configs: a topic, a group, a subscription, this broker, its log, or all brokers.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// guard returns the resource whose ACLs cover the configs.
func (r resource) guard() acl.Resource {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		return acl.Topic(r.name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return acl.Group(r.name)
	default:
		return acl.Cluster()
	}
}

// option finds an option of the resource that can be changed.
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

// checkValue refuses a value that an option can't have.
func (r resource) checkValue(o *conf.Option, name, value string) error {
	err := o.Check(name, value)
	if err != nil && r.kind == kmsg.ConfigResourceTypeBroker {
		return invalidRequest("%v", err) // Kafka's code for those of brokers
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

// changeConfigs makes the changes that a request asks for, and returns the error of each. A resource that is
// named more than once is not changed. With dry the changes are only checked.
func (h *configAPI) changeConfigs(ctx context.Context, r *request, changes []resourceChange, dry bool) []error {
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
		if errs[i] = h.auth.authorize(r, acl.AlterConfigs, c.guard()); errs[i] != nil {
			continue
		}
		errs[i] = h.changeConfig(ctx, c.resource, c.change, dry)
		if isStorage(codeOf(errs[i])) {
			h.log.Error("alter configs", "kind", c.kind.String(), "name", c.name, "err", errs[i])
		}
	}
	return errs
}

// changeConfig changes the configs of a resource.
func (h *configAPI) changeConfig(ctx context.Context, r resource, change topics.ConfigChange, dry bool) error {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		if r.name == "" {
			return invalidRequest("Default topic resources are not allowed.")
		}
		if err := topics.CheckName(r.name); err != nil {
			return err
		}
		return h.topics.ChangeTopicConfig(ctx, r.name, func(old map[string]string) (map[string]string, error) {
			next, err := change(old)
			if err != nil {
				return nil, err
			}
			return conf.ClientChange(old, next)
		}, dry)
	case kmsg.ConfigResourceTypeBroker:
		if r.name != "" {
			if err := h.checkNode(r.name, "Node", "Unexpected broker id, expected %d, but received %s"); err != nil {
				return err
			}
		}
		defer h.hooks.ConfigsChanged()
		return h.topics.ChangeBrokerConfig(ctx, r.name == "", change, dry)
	case kmsg.ConfigResourceTypeGroupConfig:
		if r.name == "" {
			return invalidRequest("Default group resources are not allowed.")
		}
		return h.topics.ChangeGroupConfig(ctx, r.name, change, dry)
	case kmsg.ConfigResourceTypeClientMetrics:
		return h.changeSubscription(ctx, r.name, change, dry)
	case kmsg.ConfigResourceTypeBrokerLogger:
		return h.changeLogLevel(r.name, change, dry)
	default:
		return unknownKind(r.kind)
	}
}
