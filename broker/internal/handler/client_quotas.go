// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeClientQuotas (48) and AlterClientQuotas (49), versions 0-1. A change is durable and in effect before the
// response is sent.

func (h *clientAPI) describeClientQuotas(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	err := h.auth.authorize(r, acl.DescribeConfigs, acl.Cluster())
	if err == nil {
		resp.Entries, err = quota.Describe(h.meta.Image().Quotas, req)
	}
	resp.ErrorCode, resp.ErrorMessage = codeOf(err), cmp.Or(message(err), new(""))
	return resp
}

func (h *clientAPI) alterClientQuotas(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	outcomes := make([]quota.Outcome, len(req.Entries))
	for i := range outcomes {
		outcomes[i].Entity = req.Entries[i].Entity
	}
	var records []meta.Record
	err := h.auth.authorize(r, acl.AlterConfigs, acl.Cluster())
	if err == nil {
		err = h.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
			if records, outcomes = quota.Alter(m.Quotas, req.Entries); req.ValidateOnly {
				records = nil
			}
			return records, nil
		})
	}
	if isStorage(codeOf(err)) {
		h.log.Error("alter quotas", "err", err)
	} else if err == nil && len(records) > 0 {
		h.log.Info("quotas changed", "entities", len(records), "by", r.conn.Principal)
	}
	for _, o := range outcomes {
		err := cmp.Or(o.Err, err)
		entry := kmsg.AlterClientQuotasResponseEntry{ErrorCode: codeOf(err), ErrorMessage: message(err)}
		for _, part := range o.Entity {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp
}
