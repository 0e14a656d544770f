// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeConfigs (32), versions 1-4. Topics, groups and client metrics subscriptions are requested by name, and the
// latter two need not exist. This broker and its logger are requested by node id. The empty broker name selects the
// cluster-wide defaults.

type describedConfig = kmsg.DescribeConfigsResponseResourceConfig

func (h *configAPI) describeConfigs(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeConfigsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	seen := make(map[resource]bool)
	for i := range req.Resources {
		q := &req.Resources[i]
		rs := resource{q.ResourceType, q.ResourceName}
		if seen[rs] {
			continue // duplicates would inflate the response
		}
		seen[rs] = true
		a := kmsg.NewDescribeConfigsResponseResource()
		a.ResourceType, a.ResourceName = q.ResourceType, q.ResourceName
		a.Configs = []describedConfig{} // never null: clients iterate over it
		var all []describedConfig
		err := h.auth.authorize(r, acl.DescribeConfigs, rs.aclResource())
		if err == nil {
			all, err = h.configsOf(q)
		}
		if err == nil {
			all = slices.Concat(all, h.mirrorStatus(req.Version, q), retentionFromArrival(q))
		}
		if a.ErrorMessage = new(string); err != nil {
			a.ErrorCode = codeOf(err)
			if a.ErrorCode != kerr.UnknownTopicOrPartition.Code { // Kafka sends no message with this code
				a.ErrorMessage = message(err)
			}
		}
		for _, c := range all {
			if len(q.ConfigNames) > 0 && !slices.Contains(q.ConfigNames, c.Name) {
				continue
			}
			if c.ConfigType == kmsg.ConfigTypePassword {
				redact(&c)
			}
			if !req.IncludeSynonyms {
				c.ConfigSynonyms = nil
			}
			if !req.IncludeDocumentation && rs.kind != kmsg.ConfigResourceTypeBrokerLogger {
				c.Documentation = nil
			}
			a.Configs = append(a.Configs, c)
		}
		resp.Resources = append(resp.Resources, a)
	}
	return resp
}

// retentionFromArrival returns a config that tells clients that retention.ms counts from the later of a record's
// timestamp and its arrival. Apache Kafka has no such config, so the config is listed only if the request q names it.
func retentionFromArrival(q *kmsg.DescribeConfigsRequestResource) []describedConfig {
	const name = "retention.from.arrival"
	if q.ResourceType != kmsg.ConfigResourceTypeTopic || !slices.Contains(q.ConfigNames, name) {
		return nil
	}
	return []describedConfig{{
		Name: name, Value: new("true"), ReadOnly: true, Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeBoolean,
	}}
}

// redact removes the values from the description of a config that holds a secret.
func redact(c *describedConfig) {
	c.IsSensitive, c.Value = true, nil
	for i := range c.ConfigSynonyms {
		c.ConfigSynonyms[i].Value = nil
	}
}

// configsOf describes all configs of a resource.
func (h *configAPI) configsOf(q *kmsg.DescribeConfigsRequestResource) ([]describedConfig, error) {
	defaults := h.topics.Configs.Defaults()
	switch q.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		if err := topics.CheckName(q.ResourceName); err != nil {
			return nil, err
		}
		t, code := lookup(h.topics, false, q.ResourceName, topics.ID{})
		if code != 0 {
			return nil, kerr.ErrorForCode(code)
		}
		return describeOptions(q.ResourceType, &conf.Layers{Topic: t.Config().Set, Defaults: defaults}), nil
	case kmsg.ConfigResourceTypeBroker:
		if q.ResourceName == "" {
			return describeSet(defaults.Cluster), nil
		}
		if err := h.checkNode(q.ResourceName, "Broker", "Unexpected broker id, expected %d or empty string, but received %s"); err != nil {
			return nil, err
		}
		return describeOptions(q.ResourceType, &conf.Layers{Defaults: defaults}), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		if q.ResourceName == "" {
			return nil, invalidRequest("Group name must not be empty")
		}
		return describeOptions(q.ResourceType, &conf.Layers{Group: h.topics.Configs.Group(q.ResourceName), Defaults: defaults}), nil
	case kmsg.ConfigResourceTypeClientMetrics:
		if q.ResourceName == "" {
			return nil, invalidRequest("Client metrics subscription name must not be empty")
		}
		c, _ := h.meta.Image().ClientMetrics.Get(q.ResourceName)
		return describeOptions(q.ResourceType, &conf.Layers{Subscription: c.Set, Defaults: defaults}), nil
	case kmsg.ConfigResourceTypeBrokerLogger:
		return h.describeLogLevel(q.ResourceName)
	default:
		return nil, kerr.InvalidRequest
	}
}

// describeOptions describes the options that a kind of resource has.
func describeOptions(kind kmsg.ConfigResourceType, l *conf.Layers) []describedConfig {
	var all []describedConfig
	for _, o := range l.Listed(kind) {
		own := o.NameOn(kind)
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.ConfigType, c.Documentation = own, o.Type, &o.Doc
		c.ReadOnly = o.Fixed && own == o.Broker
		value, source := l.Value(o)
		c.Value, c.Source = &value, source
		settings := l.Settings(o)
		if own == o.Broker && len(settings) == 0 {
			c.Value = nil // the default belongs to a synonym of this config
		}
		for _, s := range settings {
			c.ConfigSynonyms = append(c.ConfigSynonyms, synonym(s))
		}
		all = append(all, c)
	}
	return all
}

// describeSet describes only the configs that are explicitly set as cluster-wide defaults.
func describeSet(set map[string]string) []describedConfig {
	var all []describedConfig
	l := &conf.Layers{Defaults: &conf.Defaults{Cluster: set}}
	for _, o := range l.Listed(kmsg.ConfigResourceTypeBroker) {
		value, ok := set[o.Broker]
		if !ok {
			continue
		}
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.ConfigType, c.Documentation = o.Broker, &value, o.Type, &o.Doc
		c.Source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		c.ConfigSynonyms = append(c.ConfigSynonyms, synonym(conf.Setting{Name: o.Broker, Value: value, Source: c.Source}))
		all = append(all, c)
	}
	return all
}

func synonym(s conf.Setting) kmsg.DescribeConfigsResponseResourceConfigConfigSynonym {
	c := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
	c.Name, c.Value, c.Source = s.Name, &s.Value, s.Source
	return c
}

// checkNode returns an error unless name is this broker's id. Kafka words these errors differently for each request, so
// the caller supplies the word for a broker, and the format string for the error about another broker's id.
func (h *configAPI) checkNode(name, noun, other string) error {
	switch id, err := strconv.ParseInt(name, 10, 32); {
	case name == "":
		return invalidRequest("%s id must not be empty", noun)
	case err != nil:
		return invalidRequest("%s id must be an integer, but it is: %s", noun, name)
	case int32(id) != h.nodeID:
		return invalidRequest(other, h.nodeID, name)
	}
	return nil
}

// mirrorStatus returns [mirrors.StatusConfig] if the request q names it. It returns nothing before version 4, because
// the value may be too long for those responses.
func (h *configAPI) mirrorStatus(version int16, q *kmsg.DescribeConfigsRequestResource) []describedConfig {
	if version < 4 || q.ResourceType != kmsg.ConfigResourceTypeTopic || !slices.Contains(q.ConfigNames, mirrors.StatusConfig) {
		return nil
	}
	t := h.topics.Named(q.ResourceName)
	if t == nil || !t.IsMirror() {
		return nil
	}
	status, _ := json.Marshal(h.mirror.Status(t)) // cannot fail for numbers, strings and current times
	return []describedConfig{{
		Name: mirrors.StatusConfig, Value: new(string(status)), ReadOnly: true,
		Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeString,
	}}
}
