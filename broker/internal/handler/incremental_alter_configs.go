// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/topics"
)

// IncrementalAlterConfigs (44), versions 0-1. SET and DELETE work on all options, APPEND and SUBTRACT on lists. The
// changes to one resource are atomic.

func (h *configAPI) incrementalAlterConfigs(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.IncrementalAlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	var changes []resourceChange
	for i := range req.Resources {
		q := &req.Resources[i]
		rs := resource{q.ResourceType, q.ResourceName}
		changes = append(changes, resourceChange{rs, h.incrementalChange(rs, q.Configs)})
	}
	for i, err := range h.changeConfigs(ctx, r, changes, req.ValidateOnly) {
		a := kmsg.NewIncrementalAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = changes[i].kind, changes[i].name
		a.ErrorCode, a.ErrorMessage = codeOf(err), message(err)
		resp.Resources = append(resp.Resources, a)
	}
	return resp
}

// incrementalChange returns a function that applies the requested changes in order. Deleting an unknown config is
// allowed, because the config is unset either way.
func (h *configAPI) incrementalChange(r resource, changes []kmsg.IncrementalAlterConfigsRequestResourceConfig) topics.ConfigChange {
	return func(old map[string]string) (map[string]string, error) {
		seen := make(map[string]bool)
		for _, c := range changes {
			if seen[c.Name] {
				return nil, errConfigTwice
			}
			if c.Value == nil && c.Op != kmsg.IncrementalAlterConfigOpDelete {
				return nil, nullConfig(c.Name)
			}
			seen[c.Name] = true
		}
		set := make(map[string]string)
		maps.Copy(set, old)
		for i := range changes {
			c := &changes[i]
			if c.Op == kmsg.IncrementalAlterConfigOpDelete {
				delete(set, c.Name)
				continue
			}
			value, err := h.newValue(r, set, c)
			if err != nil {
				return nil, err
			}
			set[c.Name] = *value
		}
		return set, nil
	}
}

// newValue returns the value of an option after the operation c.
func (h *configAPI) newValue(r resource, set map[string]string, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) (*string, error) {
	if r.kind == kmsg.ConfigResourceTypeBrokerLogger {
		return c.Value, checkLogLevel(c)
	}
	o, err := h.option(r, c.Name)
	onList := c.Op == kmsg.IncrementalAlterConfigOpAppend || c.Op == kmsg.IncrementalAlterConfigOpSubtract
	if onList && (o == nil || o.Type != kmsg.ConfigTypeList) {
		return nil, r.noList(c)
	}
	if err != nil {
		return nil, err
	}
	var value string
	switch c.Op {
	case kmsg.IncrementalAlterConfigOpSet:
		value = *c.Value
	case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
		before, ok := set[c.Name]
		if !ok {
			before = h.topics.Configs.Defaults().StaticValue(o)
		}
		value = changeList(before, *c.Value, c.Op == kmsg.IncrementalAlterConfigOpAppend)
	default:
		return nil, invalidRequest("Unknown operations type %d", c.Op)
	}
	return &value, r.checkValue(o, c.Name, value)
}

func (r resource) noList(c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	if r.kind == kmsg.ConfigResourceTypeBroker {
		return refusal.New(conf.ErrInvalid, "Config value %s is not allowed for config key: %s", strings.ToLower(c.Op.String()), c.Name)
	}
	return refusal.New(conf.ErrInvalid, "Can't %v to key %s because its type is not LIST.", c.Op, c.Name)
}

// changeList adds elements to a comma-separated list, or removes them if add is false. The result has no duplicates.
func changeList(before, elems string, add bool) string {
	list, skip := conf.Elements(before), make(map[string]bool)
	for _, e := range conf.Elements(elems) {
		if add {
			list = append(list, e)
		} else {
			skip[e] = true
		}
	}
	list = slices.DeleteFunc(list, func(e string) bool {
		skipped := skip[e]
		skip[e] = true
		return skipped
	})
	return strings.Join(list, ",")
}
