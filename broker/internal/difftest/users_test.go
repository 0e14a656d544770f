// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The dialogues of a listener with SASL are compared by TestDialoguesOfSASL in package broker.
func userCases() []testCase {
	return []testCase{
		{name: "sasl handshake on a plain listener", key: kmsg.SASLHandshake, run: func(s *script) {
			s.do("plain", &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
		}},
		{name: "sasl message on a plain listener", key: kmsg.SASLAuthenticate, run: func(s *script) {
			s.do("empty", new(kmsg.SASLAuthenticateRequest))
		}},
		{name: "alter scram users", key: kmsg.AlterUserSCRAMCredentials, run: altersUsers},
		{name: "describe scram users", key: kmsg.DescribeUserSCRAMCredentials, run: describesUsers},
	}
}

func setUser(name string, iterations int32, mechanisms ...int8) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := new(kmsg.AlterUserSCRAMCredentialsRequest)
	for _, m := range mechanisms {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: m, Iterations: iterations, Salt: []byte("salt"), SaltedPassword: make([]byte, 32),
		})
	}
	return req
}

func altersUsers(s *script) {
	user := s.unique("shop")
	s.do("nothing", setUser(user, 4096))
	s.do("no name", setUser("", 4096, 1))
	s.do("unknown mechanism", setUser(user, 4096, 3))
	s.do("both mechanisms", setUser(user, 4096, 1, 2))
	for _, n := range []int32{4095, 4096, 16384, 16385} {
		s.do(fmt.Sprint("iterations ", n), setUser(user, n, 1))
	}
	for i, m := range []int8{0, 2, 1, 1} {
		s.do(fmt.Sprint("deletion ", i), &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: m}}})
	}
}

func describesUsers(s *script) {
	describe := func(names ...string) *kmsg.DescribeUserSCRAMCredentialsRequest {
		req := new(kmsg.DescribeUserSCRAMCredentialsRequest)
		for _, name := range names {
			req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
		}
		return req
	}
	user := s.unique("shop")
	s.do("unknown", describe(user))
	ask[*kmsg.AlterUserSCRAMCredentialsResponse](s, setUser(user, 5000, 2))
	s.until("the user is there", func() bool {
		return ask[*kmsg.DescribeUserSCRAMCredentialsResponse](s, describe(user)).Results[0].ErrorCode == 0
	})
	s.do("known", describe(user))
	s.do("twice", describe(user, user))
	s.do("no name", describe(""))
}
