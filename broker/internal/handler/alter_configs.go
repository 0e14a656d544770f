// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
)

// AlterConfigs (33), versions 0-2. Configs that the request does not name return to their defaults. A response without
// an error means that the change is durable and in effect.

func (h *configAPI) alterConfigs(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	var changes []resourceChange
	for i := range req.Resources {
		q := &req.Resources[i]
		rs := resource{q.ResourceType, q.ResourceName}
		changes = append(changes, resourceChange{rs, h.replaceAll(rs, q.Configs)})
	}
	for i, err := range h.changeConfigs(ctx, r, changes, req.ValidateOnly) {
		a := kmsg.NewAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = changes[i].kind, changes[i].name
		a.ErrorCode, a.ErrorMessage = codeOf(err), message(err)
		resp.Resources = append(resp.Resources, a)
	}
	return resp
}

// replaceAll returns a change that sets the given configs and removes all others.
func (h *configAPI) replaceAll(r resource, configs []kmsg.AlterConfigsRequestResourceConfig) topics.ConfigChange {
	return func(old map[string]string) (map[string]string, error) {
		if r.kind == kmsg.ConfigResourceTypeBrokerLogger { // only IncrementalAlterConfigs supports loggers
			return nil, unknownKind(r.kind)
		}
		set := make(map[string]string)
		for _, c := range configs {
			if _, twice := set[c.Name]; twice {
				return nil, errConfigTwice
			}
			if c.Value == nil {
				return nil, nullConfig(c.Name)
			}
			o, err := h.option(r, c.Name)
			if err != nil {
				return nil, err
			}
			if err := r.checkValue(o, c.Name, *c.Value); err != nil {
				return nil, err
			}
			set[c.Name] = *c.Value
		}
		return set, nil
	}
}
