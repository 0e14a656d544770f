// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeClientQuotas (48) and AlterClientQuotas (49), versions 0-1. A change holds, and is durable, when it is
// acknowledged.

func (b *Broker) describeClientQuotas(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	err := b.authorize(r, acl.DescribeConfigs, acl.Cluster())
	if err == nil {
		resp.Entries, err = quota.Describe(b.meta.Image().Quotas, req)
	}
	resp.ErrorCode, resp.ErrorMessage = codeOf(err), cmp.Or(message(err), new(""))
	return resp
}

func (b *Broker) alterClientQuotas(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	outcomes := make([]quota.Outcome, len(req.Entries))
	for i := range outcomes {
		outcomes[i].Entity = req.Entries[i].Entity
	}
	var records []meta.Record
	err := b.authorize(r, acl.AlterConfigs, acl.Cluster())
	if err == nil {
		err = b.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
			if records, outcomes = quota.Alter(m.Quotas, req.Entries); req.ValidateOnly {
				records = nil
			}
			return records, nil
		})
	}
	if isStorage(codeOf(err)) {
		b.log.Error("alter quotas", "err", err)
	} else if err == nil && len(records) > 0 {
		b.log.Info("quotas changed", "entities", len(records), "by", r.conn.Principal)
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

// startQuotas has the quotas follow the metadata and the broker's configs.
func (b *Broker) startQuotas() {
	b.followConfigs(func(d *conf.Defaults) { b.quotas.Configure(quotaConfig(d)) })
	b.meta.Watch(b.quotas.Follow)
	b.counts.more = append(b.counts.more, b.quotas.Collector())
}

func quotaConfig(d *conf.Defaults) quota.Config {
	seconds := func(n int64) time.Duration { return time.Duration(min(n, math.MaxInt32)) * time.Second }
	window := d.Int("quota.window.size.seconds")
	cfg := quota.Config{
		Window:        seconds(window),
		Burst:         seconds(window * max(d.Int("quota.window.num")-1, 1)), // the last one is under way
		MutationBurst: seconds(d.Int("controller.quota.window.size.seconds") * d.Int("controller.quota.window.num")),
	}
	if rate := d.Int("max.connection.creation.rate"); rate < math.MaxInt32 {
		cfg.ConnectionRate = max(float64(rate), 1/float64(window)) // 0 lets one through per window, as in Kafka
	}
	return cfg
}
