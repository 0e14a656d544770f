// SPDX-License-Identifier: Apache-2.0

//go:build unix

package broker_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// BenchmarkProduceWithACLs compares the processor time per produce request of an open broker and of one with 1000
// users and 10,000 ACLs. Both take turns, so that a drift of the machine hits them alike. The case is the worst for
// ACLs: a request has one record of 100 bytes, and 100 requests go out in one write, so the clients add little.
func BenchmarkProduceWithACLs(b *testing.B) {
	const producers, burst = 50, 100
	sides := [2][]func(){}
	for side, node := range []*broker.Broker{open(b, broker.Config{Dir: b.TempDir(), Listen: "127.0.0.1:0"}), brokerOfManyUsers(b)} {
		for i := range producers {
			sides[side] = append(sides[side], burstOf(b, node, serviceName(i*20), burst))
		}
	}
	var spent [2]float64
	for b.Loop() {
		for i := range 2 * producers {
			side, start := i%2, processorNanos()
			sides[side][i/2]()
			spent[side] += processorNanos() - start
		}
	}
	requests := float64(b.N * producers * burst)
	b.ReportMetric(spent[0]/requests, "open-cpu-ns/request")
	b.ReportMetric(spent[1]/requests, "acls-cpu-ns/request")
	b.ReportMetric(100*(spent[1]/spent[0]-1), "%more")
}

func serviceName(i int) string { return fmt.Sprintf("service-%03d", i%1000) }

// brokerOfManyUsers lets each user write topics by a prefix, and read topics of nine others.
func brokerOfManyUsers(b *testing.B) *broker.Broker {
	passwords := map[string]string{}
	var rules []acl.ACL
	for i := range 1000 {
		user := serviceName(i)
		passwords[user] = "secret"
		own := allowing(user, acl.Write, acl.Topic(user+"."))
		own.Pattern = acl.Prefixed
		rules = append(rules, own)
		for j := range 9 {
			rules = append(rules, allowing(user, acl.Read, acl.Topic(serviceName(i+j+1)+".events")))
		}
	}
	node := open(b, broker.Config{Dir: b.TempDir(), Listeners: []broker.Listener{{Addr: "127.0.0.1:0", SASL: &broker.SASL{Mechanisms: []string{"PLAIN"}, Passwords: passwords}}}})
	createACLs(dial(b, node), rules...)
	return node
}

// burstOf connects a user by TCP, and returns a function that produces n times to the user's topic.
func burstOf(b *testing.B, node *broker.Broker, user string, n int) func() {
	nc, err := net.Dial("tcp", node.Addr())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { nc.Close() })
	c := &client{t: b, nc: nc}
	if node.Endpoints()[0].Authenticates {
		do[kmsg.Response](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		do[kmsg.Response](c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00secret")})
	}
	req := produceRequest(13, -1, "", mustCreate(dial(b, node), user+".events", 1), 0, batch(strings.Repeat("v", 100)))
	resp := do[*kmsg.ProduceResponse](c, req)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		b.Fatal(kerr.ErrorForCode(code))
	}
	const header = 4 + 4 + 1
	frames, answers := bytes.Repeat(frameOf(req, 0), n), make([]byte, n*(header+len(resp.AppendTo(nil))))
	return func() {
		_, _ = nc.Write(frames)
		if _, err := io.ReadFull(nc, answers); err != nil {
			b.Fatal(err)
		}
	}
}

func processorNanos() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return float64(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkCreateACLsOneByOne shows that the cost per ACL does not grow with their number.
func BenchmarkCreateACLsOneByOne(b *testing.B) {
	for _, n := range []int{2500, 10_000} {
		b.Run(fmt.Sprint("acls=", n), func(b *testing.B) {
			start := processorNanos()
			for b.Loop() {
				c := dial(b, open(b, broker.Config{ACLs: true, Dir: b.TempDir()}))
				for i := range n {
					createACLs(c, allowing(serviceName(i), acl.Read, acl.Topic(fmt.Sprint("topic-", i))))
				}
			}
			b.ReportMetric((processorNanos()-start)/float64(n*b.N), "cpu-ns/acl")
		})
	}
}
