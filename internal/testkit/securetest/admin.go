// SPDX-License-Identifier: Apache-2.0

package securetest

import (
	"cmp"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// AddUsers sets the passwords of the site's users for both SCRAM mechanisms.
func (s *Site) AddUsers(t testing.TB, admin *kadm.Client) {
	t.Helper()
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		var users []kadm.UpsertSCRAM
		for _, user := range s.Users {
			users = append(users, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: 4096, Password: Password(user)})
		}
		altered, err := admin.AlterUserSCRAMs(t.Context(), nil, users)
		check(t, cmp.Or(err, altered.Error()))
	}
}

// CreateACLs creates the given ACLs, or fails the test.
func CreateACLs(t testing.TB, admin *kadm.Client, all ...*kadm.ACLBuilder) {
	t.Helper()
	for _, acls := range all {
		results, err := admin.CreateACLs(t.Context(), acls)
		check(t, err)
		for _, r := range results {
			check(t, r.Err)
		}
	}
}
