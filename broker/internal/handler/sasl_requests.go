// SPDX-License-Identifier: Apache-2.0

package handler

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

func (h *securityAPI) saslHandshake(ctx context.Context, r *request) kmsg.Response {
	return r.conn.SASL.Handshake(ctx, r.Request.(*kmsg.SASLHandshakeRequest))
}

func (h *securityAPI) saslAuthenticate(ctx context.Context, r *request) kmsg.Response {
	return r.conn.SASL.Authenticate(ctx, time.Now(), r.Request.(*kmsg.SASLAuthenticateRequest))
}

func (h *securityAPI) describeUsers(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := h.auth.authorize(r, acl.Describe, acl.Cluster()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		for range req.Users { // without their names, as in Kafka
			resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage})
		}
		return resp
	}
	resp.ErrorMessage, resp.Results = new(""), users.Describe(h.meta.Image(), req)
	return resp
}

func (h *securityAPI) alterUsers(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	changes := users.ChangesOf(req)
	err := h.auth.authorize(r, acl.Alter, acl.Cluster())
	if err == nil {
		err = h.meta.Change(ctx, func(image *meta.Image) (records []meta.Record, _ error) {
			records, resp.Results = changes.Decide(image)
			return records, nil
		})
	}
	if err != nil {
		resp.Results = changes.Results(codeOf(err), message(err))
	}
	if isStorage(codeOf(err)) {
		h.log.Error("change users", "err", err)
	}
	for _, result := range resp.Results {
		if result.ErrorCode == 0 {
			h.log.Info("credentials changed", "user", result.User, "by", r.conn.Principal)
		}
	}
	return resp
}
