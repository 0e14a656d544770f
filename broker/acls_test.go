// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/requesttest"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/sys/vfs"
)

func dialUser(t testing.TB, b *broker.Broker, user string) *client {
	t.Helper()
	nc, err := b.DialAs("User:"+user)(t.Context(), "tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &client{t: t, nc: nc}
}

func allowing(user string, op acl.Operation, on acl.Resource) acl.ACL {
	return acl.ACL{Resource: on, Pattern: acl.Literal, Principal: "User:" + user, Host: acl.Wildcard, Operation: op, Permission: acl.Allow}
}

func createACLs(c *client, rules ...acl.ACL) {
	c.t.Helper()
	req := withVersion(kmsg.NewPtrCreateACLsRequest(), 3)
	for _, a := range rules {
		req.Creations = append(req.Creations, a.Creation())
	}
	for i, r := range do[*kmsg.CreateACLsResponse](c, req).Results {
		if r.ErrorCode != 0 {
			c.t.Fatalf("%v: %s", rules[i], deref(r.ErrorMessage))
		}
	}
}

func deleteACLsOn(c *client, name string) {
	f := acl.Any()
	f.Name = &name
	do[kmsg.Response](c, &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{f.Deletion()}})
}

func TestARefusalIsToldLoggedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logLines
		reg := prometheus.NewRegistry()
		b := open(t, broker.Config{ACLs: true, Metrics: reg, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		admin, shop := dial(t, b), dialUser(t, b, "shop")
		req := produceRequest(13, -1, "", mustCreate(admin, "orders", 1), 0, batch("v"))
		createACLs(admin, allowing("shop", acl.Read, acl.Topic("orders")))
		for range 100 {
			got := deref(do[*kmsg.ProduceResponse](shop, req).Topics[0].Partitions[0].ErrorMessage)
			if want := `Topic authorization failed. User:shop needs Write on Topic "orders".`; got != want {
				t.Fatalf("the refusal says %q, want %q", got, want)
			}
		}
		if n := len(log.with("principal=User:shop operation=Write resource=Topic:orders request=Produce")); n != 20 {
			t.Errorf("%d lines in the log, want 20", n)
		}
		m := scrapeOf(t, reg)
		if n, acls := m.value("authorization_failures_total", "operation", "Write", "resource_type", "Topic"), m.value("acls"); n != 100 || acls != 1 {
			t.Errorf("%v failures and %v ACLs, want 100 and 1", n, acls)
		}
	})
}

func TestAllowEveryoneEndsWithTheFirstACLOfAResource(t *testing.T) {
	b := open(t, broker.Config{ACLs: true, AllowEveryoneIfNoACL: true, SuperUsers: []string{"User:admin"}})
	shop := dialUser(t, b, "shop")
	mustCreate(shop, "t", 1)
	mustProduce(shop, "t", "v")
	deny := allowing("admin", acl.All, acl.Topic("t"))
	deny.Permission = acl.Deny
	createACLs(shop, deny)
	if p := fetch(shop, "t", 0); !isCode(p.ErrorCode, kerr.TopicAuthorizationFailed) {
		t.Errorf("fetch: code %d", p.ErrorCode)
	}
	mustProduce(dialUser(t, b, "admin"), "t", "no ACL holds a super user")
}

func TestAWaitingFetchGetsNothingAfterItsRightIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{ACLs: true})
		admin, shop := dial(t, b), dialUser(t, b, "shop")
		mustCreate(admin, "t", 1)
		createACLs(admin, allowing("shop", acl.Read, acl.Topic("t")))
		req := fetchRequest("t", 0)
		req.MaxWaitMillis = 20_000
		id := shop.send(req)
		synctest.Wait()
		deleteACLsOn(admin, "t")
		mustProduce(admin, "t", "secret")
		if got := told(t, shop.receive(req, id).(*kmsg.FetchResponse)); !slices.Equal(got, []string{"0: 0 records, code 29"}) {
			t.Errorf("the answer is %q", got)
		}
	})
}

func TestAFetchSessionBelongsToItsPrincipal(t *testing.T) {
	b := open(t, broker.Config{ACLs: true})
	owner := fetcher{client: dial(t, b), version: 12, name: "t"}
	mustCreate(owner.client, "t", 1)
	owner.ask(map[int32]int64{0: 0})
	other := owner
	other.client = dialUser(t, b, "guest")
	if code := other.ask(nil).ErrorCode; !isCode(code, kerr.FetchSessionIDNotFound) {
		t.Errorf("another user continues the session: code %d", code)
	}
	other.epoch = -1
	other.ask(nil)
	if code := owner.ask(nil).ErrorCode; code != 0 {
		t.Errorf("another user has ended the session: code %d", code)
	}
}

func TestOneRefusedTopicLeavesTheOthersOfARequestAlone(t *testing.T) {
	b := open(t, broker.Config{ACLs: true})
	admin, shop := dial(t, b), dialUser(t, b, "shop")
	awaitGroups(admin)
	createACLs(admin, allowing("shop", acl.All, acl.Topic("b")), allowing("shop", acl.Read, acl.Group("g")))
	write, read := &kmsg.ProduceRequest{Version: 13, Acks: 1}, withVersion(kmsg.NewPtrFetchRequest(), 13)
	commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1}
	for _, name := range []string{"a", "b", "c"} {
		n := requesttest.Names{Topic: name, TopicID: mustCreate(admin, name, 1)}
		write.Topics = append(write.Topics, requesttest.Usual(kmsg.Produce, 13, n).(*kmsg.ProduceRequest).Topics...)
		read.Topics = append(read.Topics, requesttest.Usual(kmsg.Fetch, 13, n).(*kmsg.FetchRequest).Topics...)
		commit.Topics = append(commit.Topics, requesttest.Usual(kmsg.OffsetCommit, 8, n).(*kmsg.OffsetCommitRequest).Topics...)
	}
	do[kmsg.Response](shop, write)
	for c, others := range map[*client]string{admin: "0: 0 records, code 0", shop: "0: 0 records, code 29"} {
		want := []string{others, "0: 1 records, code 0", others}
		if got := told(t, do[*kmsg.FetchResponse](c, read)); !slices.Equal(got, want) {
			t.Errorf("fetched %s, want %s", got, want)
		}
	}
	do[kmsg.Response](shop, commit)
	if got := do[*kmsg.OffsetFetchResponse](admin, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}).Topics; len(got) != 1 || got[0].Topic != "b" {
		t.Errorf("committed %+v, want b alone", got)
	}
}

func TestARegularExpressionFollowsTheRightsOfItsMemberOverARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := broker.Config{ACLs: true}.On(vfs.NewMem())
		b := open(t, cfg)
		join := func(c *client, member, expr string) {
			synctest.Wait()
			req := requesttest.Usual(kmsg.ConsumerGroupHeartbeat, 1, requesttest.Names{}).(*kmsg.ConsumerGroupHeartbeatRequest)
			req.Group, req.MemberID, req.SubscribedTopicNames, req.SubscribedTopicRegex = "g", member, nil, &expr
			do[kmsg.Response](c, req)
		}
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for _, m := range do[*kmsg.ConsumerGroupDescribeResponse](dial(t, b), &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}).Groups[0].Members {
				for _, p := range m.TargetAssignment.TopicPartitions {
					got = append(got, p.Topic)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the group reads %q, want %q", got, want)
			}
		}
		admin, shop := dial(t, b), dialUser(t, b, "shop")
		for _, name := range []string{"a", "b", "c"} {
			mustCreate(admin, name, 1)
		}
		createACLs(admin, allowing("shop", acl.Read, acl.Group("g")), allowing("shop", acl.Read, acl.Topic("a")))
		join(shop, "m", ".*")
		expect("a")
		deleteACLsOn(admin, "a")
		createACLs(admin, allowing("shop", acl.Read, acl.Topic("b")))
		join(shop, "m", ".*")
		expect("b")

		deleteACLsOn(admin, "b")
		createACLs(admin, allowing("shop", acl.Read, acl.Topic("c")))
		_ = b.Close()
		b = open(t, cfg)
		join(dial(t, b), "with all rights", "none")
		expect("b")
		join(dialUser(t, b, "shop"), "m", ".*")
		expect("c")
	})
}

func TestAnAuthorizerHasTheLastWordAndMayPanic(t *testing.T) {
	var last atomic.Value
	b := open(t, broker.Config{Authorizer: func(a broker.Access) bool {
		if last.Store(a); a.Resource == "panic" {
			panic("a mistake of the program")
		}
		return a.Resource == "t"
	}})
	admin, shop := dial(t, b), dialUser(t, b, "shop")
	createACLs(admin, allowing("shop", acl.Read, acl.Topic("*")))
	for _, name := range []string{"panic", "u"} {
		if code := fetch(shop, name, 0).ErrorCode; !isCode(code, kerr.TopicAuthorizationFailed) {
			t.Errorf("fetch %s: code %d", name, code)
		}
	}
	if got, want := fmt.Sprint(last.Load()), "{User:shop 127.0.0.1 PLAINTEXT 1 READ TOPIC u true}"; got != want {
		t.Errorf("it was asked %s, want %s", got, want)
	}
	mustCreate(shop, "t", 1)
	mustProduce(shop, "t", "v")
	if code := do[*kmsg.InitProducerIDResponse](shop, kmsg.NewPtrInitProducerIDRequest()).ErrorCode; code != 0 {
		t.Errorf("a writer of a topic gets no producer id: code %d", code)
	}
}
