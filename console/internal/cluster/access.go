// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/kafka/admin/quotas"
)

// A Listing is a page of items, or the error with which the cluster rejected the request for them.
type Listing[T any] struct {
	Page[T]
	Error string `json:"error,omitzero"`
}

// A User has stored credentials.
type User struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
}

// An ACL allows or denies an operation.
type ACL struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

// Access lists users, ACLs and quotas. Each list needs its own permission, and fails independently.
func (c *Cluster) Access(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	search := strings.ToLower(r.URL.Query().Get("search"))
	reply.JSON(w, map[string]any{
		"users":  listing(c.users(ctx)).matching(search),
		"acls":   listing(c.acls(ctx)).matching(search),
		"quotas": listing(quotas.List(ctx, c.adm, nil, false)).matching(search),
	})
}

func listing[T any](items []T, err error) (l Listing[T]) {
	if l.Items = items; err != nil {
		l.Error = err.Error()
	}
	return l
}

// matching returns the first page of the items that contain search in any field. search must be in lower case.
func (l Listing[T]) matching(search string) Listing[T] {
	found := slices.DeleteFunc(l.Items, func(item T) bool { return !strings.Contains(strings.ToLower(fmt.Sprint(item)), search) })
	l.Page = Page[T]{len(found), append([]T{}, found[:min(len(found), maxItems)]...)}
	return l
}

func (c *Cluster) users(ctx context.Context) (users []User, _ error) {
	described, err := c.adm.DescribeUserSCRAMs(ctx)
	for _, d := range described.Sorted() {
		u := User{d.User, []string{}}
		for _, credential := range d.CredInfos {
			u.Mechanisms = append(u.Mechanisms, credential.Mechanism.String())
		}
		users = append(users, u)
	}
	return users, err
}

func (c *Cluster) acls(ctx context.Context) (acls []ACL, _ error) {
	resp, err := acl.Any().Request().RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, errors.New("the cluster checks no ACLs")
	}
	for _, a := range acl.FromDescribed(resp.Resources) {
		acls = append(acls, ACL{
			a.Principal, strings.ToLower(a.Permission.String()), a.Operation.String(), a.Resource.String(), strings.ToLower(a.Pattern.String()), a.Host,
		})
	}
	slices.SortStableFunc(acls, func(a, b ACL) int { return strings.Compare(a.Principal, b.Principal) })
	return acls, kerr.ErrorForCode(resp.ErrorCode)
}
