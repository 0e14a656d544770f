// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeAcls (29), CreateAcls (30) and DeleteAcls (31), versions 1-3. A change is in effect before the response is
// sent.

// errNoACLs begins with Kafka's text, which tools look for.
var errNoACLs = errors.New("No Authorizer is configured on the broker: set authorizer.class.name=StandardAuthorizer, or let a listener authenticate")

func (h *securityAPI) authorizeACLs(r *request, op acl.Operation) error {
	if !h.auth.Enabled {
		return errNoACLs
	}
	return h.auth.authorize(r, op, acl.Cluster())
}

func (h *securityAPI) describeACLs(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeACLsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	f := acl.FromRequest(req)
	if err := cmp.Or(h.authorizeACLs(r, acl.Describe), f.Check()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	resp.ErrorMessage, resp.Resources = new(string), acl.Described(h.auth.ACLs.Set().Matching(f))
	return resp
}

func (h *securityAPI) createACLs(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.CreateACLsRequest)
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	valid, errs := checkEach(req.Creations, acl.FromCreation, h.authorizeACLs(r, acl.Alter))
	failed := h.auth.ACLs.Create(ctx, valid)
	h.logACLs(r, "ACL is created", valid, failed)
	for _, err := range errs {
		err = cmp.Or(err, failed)
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: codeOf(err), ErrorMessage: cmp.Or(message(err), new(string))})
	}
	return resp
}

func (h *securityAPI) deleteACLs(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DeleteACLsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	valid, errs := checkEach(req.Filters, acl.FromDeletion, h.authorizeACLs(r, acl.Alter))
	deleted, failed := h.auth.ACLs.Delete(ctx, valid)
	h.logACLs(r, "ACL is deleted", slices.Concat(deleted...), failed)
	for _, err := range errs {
		err = cmp.Or(err, failed)
		result := kmsg.DeleteACLsResponseResult{ErrorCode: codeOf(err), ErrorMessage: message(err)}
		if err == nil {
			for _, a := range deleted[0] {
				result.MatchingACLs = append(result.MatchingACLs, a.Deleted())
			}
			deleted = deleted[1:]
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// checkEach converts the ACLs or filters of a request with the given function, and validates them. It returns the valid
// ones, and an error or nil for each requested one. If it is passed an error, all of them fail with that error.
func checkEach[Q any, T interface{ Check() error }](requested []Q, read func(Q) T, rejected error) (valid []T, errs []error) {
	for _, q := range requested {
		t := read(q)
		err := cmp.Or(rejected, t.Check())
		if errs = append(errs, err); err == nil {
			valid = append(valid, t)
		}
	}
	return valid, errs
}

func (h *securityAPI) logACLs(r *request, event string, acls []acl.ACL, err error) {
	if isStorage(codeOf(err)) {
		h.log.Error("change ACLs", "err", err)
	}
	if err != nil {
		return
	}
	for _, a := range acls {
		h.log.Info(event, "acl", a.String(), "by", r.conn.Principal)
	}
}
