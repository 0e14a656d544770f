// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/requesttest"
	"github.com/millrace/millrace/internal/kafka/acl"
)

func aclCases() []testCase {
	return []testCase{
		{name: "create ACLs", key: kmsg.CreateACLs, run: createsACLs},
		{name: "filter ACLs", once: true, alone: true, run: filtersACLs},
		{name: "decisions", once: true, alone: true, run: decides},
		{name: "revoked in a session", once: true, alone: true, run: revokedInASession},
	}
}

func literal(user string, op acl.Operation, on acl.Resource) acl.ACL {
	return acl.ACL{Resource: on, Pattern: acl.Literal, Principal: "User:" + user, Host: acl.Wildcard, Operation: op, Permission: acl.Allow}
}

func prefixed(user string, op acl.Operation, on acl.Resource) acl.ACL {
	a := literal(user, op, on)
	a.Pattern = acl.Prefixed
	return a
}

func creating(rules ...acl.ACL) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range rules {
		req.Creations = append(req.Creations, a.Creation())
	}
	return req
}

func (s *script) acls(f acl.Filter) []acl.ACL {
	return acl.FromDescribed(ask[*kmsg.DescribeACLsResponse](s, f.Request()).Resources)
}

// grant creates ACLs and waits until they hold: Kafka's broker hears of them after its answer.
func (s *script) grant(rules ...acl.ACL) {
	s.do("", creating(rules...))
	s.until("new ACLs", func() bool {
		have := s.acls(acl.Any())
		return !slices.ContainsFunc(rules, func(a acl.ACL) bool { return !slices.Contains(have, a) })
	})
}

// revoke deletes the ACLs of a user, and waits likewise.
func (s *script) revoke(user string) {
	f := acl.Any()
	f.Principal = new("User:" + user)
	s.do("", &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{f.Deletion()}})
	s.until("the end of ACLs", func() bool { return len(s.acls(f)) == 0 })
}

func createsACLs(s *script) {
	good := literal("sample", acl.Read, acl.Topic(s.unique("t")))
	changes := map[string]func(a *acl.ACL){
		"twice":              func(*acl.ACL) {},
		"no name":            func(a *acl.ACL) { a.Resource.Name = "" },
		"another cluster":    func(a *acl.ACL) { a.Resource.Type = acl.ClusterType },
		"of a user":          func(a *acl.ACL) { a.Resource.Type = acl.UserType },
		"two-phase commit":   func(a *acl.ACL) { a.Operation = acl.TwoPhaseCommit },
		"no principal type":  func(a *acl.ACL) { a.Principal = "sample" },
		"principal of group": func(a *acl.ACL) { a.Principal = "Group:sample" },
		"number: any":        func(a *acl.ACL) { a.Operation = acl.AnyOperation },
		"number: match":      func(a *acl.ACL) { a.Pattern = acl.Match },
		"number: unknown":    func(a *acl.ACL) { a.Permission = 0 },
	}
	for _, host := range []string{"", "localhost", "::1", "10.0.0.0/8", "10.0.0.1/8", "10.0.0.0/33", "fd00::/8", "::ffff:10.0.0.0/104"} {
		changes["host "+host] = func(a *acl.ACL) { a.Host = host }
	}
	each(changes, func(label string, change func(*acl.ACL)) {
		a := good
		change(&a)
		s.do(label, creating(good, a))
	})
	s.do("none", creating())
}

func filtersACLs(s *script) {
	odd := literal("filtered", acl.All, acl.Topic("f-one"))
	odd.Host, odd.Permission = "10.0.0.0/8", acl.Deny
	s.grant(odd, literal("filtered", acl.Read, acl.Topic("f-one")), literal("filtered", acl.Write, acl.Topic("*")), literal("*", acl.Read, acl.Group("f-one")),
		prefixed("filtered", acl.Read, acl.Topic("f-")), prefixed("filtered", acl.Describe, acl.Topic("f-one")), prefixed("filtered", acl.Read, acl.Topic("f-ones")))
	each(map[string]func(*acl.Filter){
		"any":        func(*acl.Filter) {},
		"type":       func(f *acl.Filter) { f.Type = acl.GroupType },
		"principal":  func(f *acl.Filter) { f.Principal = new("User:filtered") },
		"everyone":   func(f *acl.Filter) { f.Principal = new(acl.Everyone) },
		"address":    func(f *acl.Filter) { f.Host = new("10.0.0.1") },
		"all hosts":  func(f *acl.Filter) { f.Host = new("*") },
		"describe":   func(f *acl.Filter) { f.Operation = acl.Describe },
		"all":        func(f *acl.Filter) { f.Operation = acl.All },
		"permission": func(f *acl.Filter) { f.Permission = acl.Deny },
	}, func(label string, change func(*acl.Filter)) {
		for i, name := range []*string{nil, new("f-one"), new("*"), new("")} {
			f := acl.Any()
			change(&f)
			for f.Name = name; f.Pattern <= acl.Prefixed; f.Pattern++ {
				found := map[string]string{}
				for _, a := range s.acls(f) {
					found["["+a.String()+"]"] = "there"
				}
				s.record("DescribeACLs", 3, fmt.Sprint(label, ", name ", i, ", ", f.Pattern), found)
			}
		}
	})
	f := acl.Any()
	f.Permission = acl.Deny
	s.do("one", f.Request())
	twice := &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{f.Deletion(), f.Deletion()}}
	s.do("delete by two filters", twice)
	s.do("delete again", twice)
	s.revoke("filtered")
	s.revoke("*")
}

// decides compares the operations that random ACLs allow on topics, and whether they allow a producer id.
func decides(s *script) {
	r := rand.New(rand.NewPCG(19, 0))
	names := []string{"d", "da", "dab", "db", "*"}
	hosts := []string{"*", "*", "127.0.0.1", "127.0.0.0/8", "10.0.0.1", "10.0.0.0/8"}
	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, name := range names[:4] {
		describe.Topics = append(describe.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	s.login("changing", "")
	for round := range 12 {
		var rules []acl.ACL
		for range 12 {
			a := literal([]string{"changing", "*"}[r.IntN(2)], acl.All+acl.Operation(r.IntN(10)), acl.Topic(names[r.IntN(len(names))]))
			a.Pattern += kmsg.ACLResourcePatternType(r.IntN(2))
			if a.Host = hosts[r.IntN(len(hosts))]; r.IntN(4) == 0 {
				a.Permission = acl.Deny
			}
			rules = append(rules, a)
		}
		s.grant(rules...)
		s.start("changing", fmt.Sprint("operations ", round), describe).wait()
		s.start("changing", fmt.Sprint("producer id ", round), newProducerID()).wait()
		s.keepAuthorization()
		s.revoke("changing")
		s.revoke("*")
	}
}

func revokedInASession(s *script) {
	s.login("changing", "")
	req := requesttest.Usual(kmsg.Fetch, 13, s.names("base", "")).(*kmsg.FetchRequest)
	req.SessionEpoch = 0
	for _, label := range []string{"granted", "revoked", "granted again", "revoked again"} {
		if strings.HasPrefix(label, "granted") {
			s.grant(literal("changing", acl.Read, acl.Topic("base")))
		} else {
			s.revoke("changing")
		}
		if resp, ok := s.start("changing", label, req).wait().(*kmsg.FetchResponse); ok {
			req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, req.SessionEpoch+1, nil
		}
	}
}
