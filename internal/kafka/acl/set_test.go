// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var shop = Client{"User:shop", netip.MustParseAddr("10.0.0.7")}

// setOf reads ACLs on topics such as "allow shop read orders *". A name that ends with "+" is a prefix.
func setOf(lines string) *Set {
	s := new(Set)
	for f := range slices.Chunk(strings.Fields(lines), 5) {
		a := ACL{Resource: Topic(strings.TrimSuffix(f[3], "+")), Pattern: Literal, Principal: "User:" + f[1], Host: f[4]}
		a.Permission, _ = kmsg.ParseACLPermissionType(f[0])
		a.Operation, _ = ParseOperation(f[2])
		if a.Resource.Name != f[3] {
			a.Pattern = Prefixed
		}
		s = s.With(a)
	}
	return s
}

func TestDecisionsAreThoseOfKafka(t *testing.T) {
	for _, tt := range []struct {
		acls                   string
		op                     Operation
		allowed, ifNoACL, some bool
	}{
		{"", Read, false, true, false},
		{"allow shop read orders *", Read, true, true, true},
		{"allow shop read orders *", Write, false, false, false},
		{"allow shop read order *", Read, false, true, true},
		{"allow billing read orders *", Read, false, false, false},
		{"allow * all * *", Alter, true, true, true},
		{"allow shop read *+ *", Read, false, true, true},
		{"allow shop read orders+ *", Read, true, true, true},
		{"allow shop read o+ *  allow shop read orb+ *", Read, true, true, true},
		{"allow shop read orders *  deny * all o+ *", Read, false, false, false},
		{"allow shop read orders+ *  deny shop read orders *", Read, false, false, true},
		{"allow shop write orders *  deny shop write orders *", Describe, true, true, true},
		{"allow shop alter-configs orders *", DescribeConfigs, true, true, true},
		{"allow shop create orders *", Describe, false, false, false},
		{"allow shop read orders 10.0.0.7", Read, true, true, true},
		{"allow shop read orders ::ffff:10.0.0.7", Read, true, true, true},
		{"allow shop read orders 10.0.0.8", Read, false, false, false},
		{"allow shop read orders localhost", Read, false, false, false},
		{"allow shop read * *  deny shop read * 10.1.1.1/8", Read, false, false, false},
	} {
		s := setOf(tt.acls)
		d := s.Decide(shop, tt.op, Topic("orders"))
		got := [3]bool{d.Allows(false), d.Allows(true), s.AllowsSome(shop, tt.op, TopicType, false)}
		if want := [3]bool{tt.allowed, tt.ifNoACL, tt.some}; got != want {
			t.Errorf("%q, %v: allowed, with allow.everyone, on some topic = %v, want %v", tt.acls, tt.op, got, want)
		}
	}
}

func TestASetSelectsWhatAListWouldAndNeverChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	word := func() string {
		const letters = "ab*"
		return string([]byte{letters[r.IntN(3)], letters[r.IntN(3)], letters[r.IntN(3)]}[r.IntN(3):])
	}
	s, model := new(Set), map[ACL]bool{}
	for range 1500 {
		a := ACL{Resource{TopicType + Type(r.IntN(2)), word()}, Literal + kmsg.ACLResourcePatternType(r.IntN(2)), "User:" + word()[:1], Wildcard, Read, Allow}
		add := r.IntN(2) == 0
		next := s.Without(a)
		if add {
			next = s.With(a)
		}
		f := Any()
		f.Pattern += kmsg.ACLResourcePatternType(r.IntN(4))
		f.Name, f.Principal = []*string{nil, new(word())}[r.IntN(2)], []*string{nil, &a.Principal}[r.IntN(2)]
		want := maps.Clone(model)
		maps.DeleteFunc(want, func(a ACL, _ bool) bool { return !f.Matches(a) })
		if got := s.Matching(f); s.Len() != len(model) || len(got) != len(want) || slices.ContainsFunc(got, func(a ACL) bool { return !want[a] }) {
			t.Fatalf("Matching(%+v) = %v, want %v", f, got, want)
		}
		if s, model[a] = next, true; !add {
			delete(model, a)
		}
	}
	for a := range model {
		s = s.Without(a)
	}
	if *s != (Set{}) {
		t.Error("a set without ACLs keeps nodes")
	}
}

func TestCostDoesNotGrowWithTheSet(t *testing.T) {
	s := new(Set)
	for i := range 5000 { // many topics of one user, and many users of one topic
		s = s.With(ACL{Topic(fmt.Sprint("t", i)), Prefixed, shop.Principal, Wildcard, Read, Allow})
		s = s.With(ACL{Topic("t1234"), Literal, fmt.Sprint("User:", i), Wildcard, Read, Allow})
	}
	if n := testing.AllocsPerRun(10, func() { s.Decide(shop, Read, Topic("t1234")) }); n > 0 {
		t.Errorf("a decision allocates %v times", n)
	}
	if n := testing.AllocsPerRun(10, func() { s.With(ACL{Topic("t1234"), Literal, "User:1234", Wildcard, Write, Allow}) }); n > 60 {
		t.Errorf("adding an ACL allocates %v times", n)
	}
}
