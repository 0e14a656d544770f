// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/users"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// SaslHandshake (17), versions 0-1; SaslAuthenticate (36), versions 0-2; DescribeUserScramCredentials (50)
// and AlterUserScramCredentials (51), version 0.

func (b *Broker) saslHandshake(ctx context.Context, r *request) kmsg.Response {
	return r.conn.SASL.Handshake(ctx, r.Request.(*kmsg.SASLHandshakeRequest))
}

func (b *Broker) saslAuthenticate(ctx context.Context, r *request) kmsg.Response {
	return r.conn.SASL.Authenticate(ctx, time.Now(), r.Request.(*kmsg.SASLAuthenticateRequest))
}

func (b *Broker) describeUsers(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := b.authorize(r, acl.Describe, acl.Cluster()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		for range req.Users { // without their names, as in Kafka
			resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage})
		}
		return resp
	}
	resp.ErrorMessage, resp.Results = new(""), users.Describe(b.meta.Image(), req)
	return resp
}

func (b *Broker) alterUsers(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	changes := users.ChangesOf(req)
	err := b.authorize(r, acl.Alter, acl.Cluster())
	if err == nil {
		err = b.meta.Change(ctx, func(image *meta.Image) (records []meta.Record, _ error) {
			records, resp.Results = changes.Decide(image)
			return records, nil
		})
	}
	if err != nil {
		resp.Results = changes.Results(codeOf(err), message(err))
	}
	if isStorage(codeOf(err)) {
		b.log.Error("change users", "err", err)
	}
	for _, result := range resp.Results {
		if result.ErrorCode == 0 {
			b.log.Info("credentials changed", "user", result.User, "by", r.conn.Principal)
		}
	}
	return resp
}
