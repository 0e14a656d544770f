// SPDX-License-Identifier: Apache-2.0

package users

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
)

// Limits on the user data that clients can make the broker store.
const (
	maxUsers     = 100_000
	maxNameBytes = 1024
	maxSaltBytes = 1024
)

// A refusal is a Kafka error code with the text that Kafka's tools show for it.
type refusal struct {
	code *kerr.Error
	text string
}

// Error implements error.
func (r *refusal) Error() string { return r.text }

func unacceptable(format string, args ...any) *refusal {
	return &refusal{kerr.UnacceptableCredential, fmt.Sprintf(format, args...)}
}

func checkName(name string) *refusal {
	if name == "" {
		return unacceptable("Username must not be empty")
	}
	if len(name) > maxNameBytes || !utf8.ValidString(name) {
		return unacceptable("Username must be UTF-8 of at most %d bytes", maxNameBytes)
	}
	return nil
}

// Describe returns the mechanisms and iterations of the users that req names, or of all.
func Describe(image *meta.Image, req *kmsg.DescribeUserSCRAMCredentialsRequest) []kmsg.DescribeUserSCRAMCredentialsResponseResult {
	asked := make(map[string]int)
	for _, u := range req.Users {
		asked[u.Name]++
	}
	if len(asked) == 0 {
		for u := range image.Users.All() {
			asked[u.Name]++
		}
	}
	var results []kmsg.DescribeUserSCRAMCredentialsResponseResult
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		r := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name, ErrorMessage: new("")}
		switch u, ok := image.Users.Get(name); {
		case asked[name] > 1:
			r.ErrorCode, r.ErrorMessage = kerr.DuplicateResource.Code, new("The request names a user twice: "+name)
		case !ok:
			r.ErrorCode, r.ErrorMessage = kerr.ResourceNotFound.Code, new("Attempt to describe a user credential that does not exist: "+name)
		default:
			r.CredentialInfos = infos(u)
		}
		results = append(results, r)
	}
	return results
}

func infos(u meta.User) (all []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) {
	for _, m := range mechanisms {
		if c, ok := m.of(u); ok {
			all = append(all, kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: int8(m), Iterations: c.Iterations})
		}
	}
	return all
}

// A change sets one credential of a user. If upsertion is nil, it deletes the credential.
type change struct {
	mechanism Mechanism
	upsertion *kmsg.AlterUserSCRAMCredentialsRequestUpsertion
}

// Changes holds the changes of one request, by user.
type Changes map[string][]change

// ChangesOf returns the changes that req asks for.
func ChangesOf(req *kmsg.AlterUserSCRAMCredentialsRequest) Changes {
	all := make(Changes)
	for _, d := range req.Deletions {
		all[d.Name] = append(all[d.Name], change{Mechanism(d.Mechanism), nil})
	}
	for _, u := range req.Upsertions {
		all[u.Name] = append(all[u.Name], change{Mechanism(u.Mechanism), &u})
	}
	return all
}

// Results returns the same result for each user, in the order of their names.
func (all Changes) Results(code int16, message *string) (results []kmsg.AlterUserSCRAMCredentialsResponseResult) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		results = append(results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: name, ErrorCode: code, ErrorMessage: message})
	}
	return results
}

// Decide returns the records of the changes that are valid, and a result for each user.
func (all Changes) Decide(image *meta.Image) (records []meta.Record, results []kmsg.AlterUserSCRAMCredentialsResponseResult) {
	results = all.Results(0, nil)
	room := maxUsers - image.Users.Len()
	for i := range results {
		r := &results[i]
		u, exists := image.Users.Get(r.User)
		u.Name = r.User
		c := all[r.User][0]
		refused := c.check(u)
		switch {
		case refused != nil:
		case len(all[r.User]) > 1: // as in Kafka, one change per user, even if the mechanisms differ
			refused = &refusal{kerr.DuplicateResource, "A user credential cannot be altered twice in the same request"}
		case !exists && room <= 0:
			refused = &refusal{kerr.PolicyViolation, fmt.Sprintf("The broker stores at most %d users", maxUsers)}
		case !exists:
			room--
		}
		if refused != nil {
			r.ErrorCode, r.ErrorMessage = refused.code.Code, &refused.text
			continue
		}
		records = append(records, c.apply(u))
	}
	return records, results
}

func (c change) check(u meta.User) *refusal {
	if refused := checkName(u.Name); refused != nil {
		return refused
	}
	switch up := c.upsertion; {
	case !slices.Contains(mechanisms[:], c.mechanism):
		return &refusal{kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism"}
	case up == nil:
		if _, ok := c.mechanism.of(u); !ok {
			return &refusal{kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist"}
		}
	case up.Iterations < minIterations:
		return unacceptable("Too few iterations")
	case up.Iterations > maxIterations:
		return unacceptable("Too many iterations")
	case len(up.Salt) == 0 || len(up.Salt) > maxSaltBytes:
		return unacceptable("The salt must have 1 to %d bytes", maxSaltBytes)
	case len(up.SaltedPassword) == 0:
		return unacceptable("The salted password must not be empty")
	}
	return nil
}

func (c change) apply(u meta.User) meta.User {
	u.Credentials = slices.DeleteFunc(slices.Clone(u.Credentials), func(old meta.Credential) bool { return old.Mechanism == c.mechanism.String() })
	if up := c.upsertion; up != nil {
		u.Credentials = append(u.Credentials, c.mechanism.credential(up.SaltedPassword, bytes.Clone(up.Salt), up.Iterations))
	}
	return u
}
