// SPDX-License-Identifier: Apache-2.0

// Package acls is "millrace acls": it lists, adds, removes and explains the ACLs of any Kafka cluster.
package acls

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// New returns the command "millrace acls".
func New(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("acls", "List, add, remove and explain ACLs", newList(f), newAdd(f), newRemove(f), newExplain(f))
	f.Add(cmd)
	return cmd
}

// A row is an ACL as it is printed.
type row struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Type       string `json:"type"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

func rowsOf(acls []acl.ACL) []row {
	rows := []row{}
	for _, a := range ordered(acls) {
		rows = append(rows, row{
			a.Principal, strings.ToLower(a.Permission.String()), a.Operation.String(),
			a.Resource.Type.String(), a.Resource.Name, strings.ToLower(a.Pattern.String()), a.Host,
		})
	}
	return rows
}

// ordered returns the ACLs sorted, without duplicates.
func ordered(acls []acl.ACL) []acl.ACL {
	return slices.Compact(slices.SortedFunc(slices.Values(acls), func(a, b acl.ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource.Type, b.Resource.Type),
			cmp.Compare(a.Resource.Name, b.Resource.Name), cmp.Compare(a.Pattern, b.Pattern),
			cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host))
	}))
}

// report prints each ACL after a label such as "added".
func report(f *cli.Flags, w io.Writer, event string, acls []acl.ACL) error {
	return f.Print(w, rowsOf(acls), func(w io.Writer) error {
		for _, a := range ordered(acls) {
			fmt.Fprintf(w, "%s: %s\n", event, cli.Clean(a.String()))
		}
		return nil
	})
}

// describe returns the ACLs that filters select.
func describe(ctx context.Context, cl *kgo.Client, filters ...acl.Filter) (found []acl.ACL, _ error) {
	for _, f := range filters {
		resp, err := f.Request().RequestWith(ctx, cl)
		if err == nil {
			err = errorOf(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, fmt.Errorf("describe ACLs: %w", err)
		}
		found = append(found, acl.FromDescribed(resp.Resources)...)
	}
	return found, nil
}

func errorOf(code int16, text *string) error {
	return cli.Explain(kerr.ErrorForCode(code), *cmp.Or(text, new(string)))
}

// typed matches a principal that begins with a type, such as "User:" or the misspelt "user:". It does not match every
// name with a colon, because OAuth subject names often contain colons.
var typed = regexp.MustCompile(`^([A-Z][A-Za-z]*|user):`)

// principalOf prefixes a user name with "User:", unless it already has a type.
func principalOf(name string) string {
	if typed.MatchString(name) {
		return name
	}
	return "User:" + name
}
