// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/requesttest"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// Every announced key is sent by these clients. Without MILLRACE_TIER=long only guest and billing send the older versions.
//
//	shop     may do everything with its own resources, and most things with the cluster
//	billing  may do everything with its own groups and transactional ids, and nothing with topics
//	audit    may describe the topics, groups and transactional ids of the scene
//	monitor  may describe those groups and transactional ids, but not their topics
//	guest    has a password and no ACL
//	unknown  has no account, and sends the request after its login has failed, or without one
func TestRefusalsAreThoseOfApacheKafka(t *testing.T) {
	r := &report{listed: readExceptions(t, "authorization.txt")}
	kafka, ours := securedNodes(t)
	r.compareCases(t, kafka, ours, prepareRights, func() []testCase {
		all := aclCases()
		for _, key := range slices.Sorted(maps.Keys(ours.apis)) {
			all = append(all, testCase{name: "own " + kmsg.NameForKey(key), key: kmsg.Key(key), run: asEveryUser})
		}
		return all
	})
}

func securedNodes(t *testing.T) (kafka, ours *node) {
	site := securetest.NewSite(t, "shop", "billing", "audit", "monitor", "guest", "changing")
	props := []string{"connection.failed.authentication.delay.ms=0", "auto.create.topics.enable=true"}
	for _, protocol := range []string{"consumer", "share", "streams"} { // the members of the scene stay
		props = append(props, "group."+protocol+".max.session.timeout.ms=900000", "group."+protocol+".session.timeout.ms=900000")
	}
	k := kafkatest.StartSecured(t, site, append(slices.Clone(props),
		"group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false", "group.share.assignment.interval.ms=0",
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1")...)
	cfg := broker.Config{Logger: slog.New(slog.DiscardHandler)}
	for _, line := range slices.Concat(site.Props(), props, []string{"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0"}) {
		name, value, _ := strings.Cut(line, "=")
		if err := cfg.Set(name, value); err != nil && !errors.Is(err, broker.ErrIgnoredProperty) {
			t.Fatal(err)
		}
	}
	b, err := broker.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return &node{name: "Kafka", addr: k.Addr, saslAddr: k.Addrs["SASL_PLAINTEXT"], topics: map[[16]byte]string{}},
		&node{name: "ours", addr: b.Endpoints()[0].Addr, saslAddr: b.Endpoints()[1].Addr, topics: map[[16]byte]string{}}
}

func (s *script) names(topic, others string) requesttest.Names {
	return requesttest.Names{Topic: topic, TopicID: s.id(topic), Group: others, TxnID: others}
}

// prepareRights makes a topic, groups of each protocol and an open transaction, whose names begin with "base".
func prepareRights(s *script) {
	createShopTopics(s)
	prepare(s)
	n := s.names("base", "base")
	n.ProducerID = s.usual(kmsg.InitProducerID, 4, n).(*kmsg.InitProducerIDResponse).ProducerID
	s.usual(kmsg.AddPartitionsToTxn, 3, n)
	for _, key := range []kmsg.Key{kmsg.OffsetCommit, kmsg.ConsumerGroupHeartbeat, kmsg.StreamsGroupHeartbeat} {
		s.usual(key, s.apis[key.Int16()][1], n)
	}
	join := requesttest.Usual(kmsg.ShareGroupHeartbeat, 1, n).(*kmsg.ShareGroupHeartbeatRequest)
	s.until("an assignment in the share group", func() bool {
		resp := ask[*kmsg.ShareGroupHeartbeatResponse](s, join)
		join.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
	rules := []acl.ACL{prefixed("shop", acl.All, acl.Topic("own-")), prefixed("audit", acl.Describe, acl.Topic("base"))}
	for _, kind := range []func(string) acl.Resource{acl.Group, acl.TransactionalID} {
		rules = append(rules, prefixed("shop", acl.All, kind("own-")), prefixed("billing", acl.All, kind("own-")),
			prefixed("audit", acl.Describe, kind("base")), prefixed("monitor", acl.Describe, kind("base")))
	}
	s.grant(append(rules, literal("shop", acl.Alter, acl.Cluster()), literal("shop", acl.AlterConfigs, acl.Cluster()))...)
}

func shopTopic(key, version int16) string { return fmt.Sprintf("own-shop-%d-%d", key, version) }

// createShopTopics creates a topic for each run of shop, early: Kafka's coordinators hear of a topic after its clients.
func createShopTopics(s *script) {
	req := createTopics()
	for key, versions := range s.apis {
		for v := versions[0]; v <= versions[1]; v++ {
			if run := (script{node: s.node, testCase: testCase{key: kmsg.Key(key)}, version: v}); run.whole() {
				req.Topics = append(req.Topics, newTopic(shopTopic(key, v), 1))
			}
		}
	}
	s.do("", req)
}

// usual sends a sample as a super user until no coordinator is loading.
func (s *script) usual(key kmsg.Key, version int16, n requesttest.Names) (resp kmsg.Response) {
	s.until(key.Name(), func() bool {
		resp = ask[kmsg.Response](s, requesttest.Usual(key, version, n))
		fields := map[string]string{}
		s.flatten(fields, resp)
		return !strings.Contains(fmt.Sprint(fields), "COORDINATOR")
	})
	return resp
}

// login gives the client with the name of a user a new connection, and authenticates it.
func (s *script) login(user, label string) {
	s.on(user).close()
	s.on(user).addr = s.saslAddr
	s.start(user, "", &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}).wait()
	s.start(user, label, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + user + "\x00" + securetest.Password(user))}).wait()
}

func asEveryUser(s *script) {
	users := []string{"guest", "billing"}
	if s.whole() {
		users = append(users, "monitor", "audit")
	}
	for _, user := range users {
		s.login(user, "")
		for _, topic := range []string{"base", "base-missing"} {
			n := s.names(topic, topic)
			if user == "billing" {
				n = s.names(topic, s.unique(topic))
			}
			s.samples(user, user+" on "+topic, n)
		}
	}
	if !s.whole() {
		return
	}
	req := requesttest.Usual(s.key, s.version, s.names("base", "base"))
	s.login("unknown", "unknown logs in")
	s.start("unknown", "unknown after its login", req).wait()
	s.start("unknown", "unknown without a login", req).wait()
	s.keepAuthorization()

	s.login("shop", "")
	own := shopTopic(s.key.Int16(), s.version)
	s.settled(own, 1)
	s.samples("shop", "shop", s.names(own, own))
}

func (s *script) samples(user, label string, n requesttest.Names) {
	for _, sample := range requesttest.Samples(s.key, s.version, n) {
		if sample.Label == requesttest.Everything && (user == "shop" || user == "billing") {
			continue // other runs add to what they see
		}
		for field, v := range reflect.ValueOf(sample.Request).Elem().Fields() {
			if strings.HasSuffix(field.Name, "AuthorizedOperations") {
				v.SetBool(true)
			}
		}
		if s.key == kmsg.ShareAcknowledge { // it needs a session
			s.start(user, "", requesttest.Usual(kmsg.ShareFetch, s.version, n)).wait()
		}
		s.start(user, label+", "+sample.Label, sample.Request).wait()
		if sample.Label != requesttest.Everything {
			s.keepAuthorization()
		}
	}
}

// keepAuthorization reduces the last answer to its codes and its authorized operations, unless it is a refusal:
// the other test compares the rest.
func (s *script) keepAuthorization() {
	fields := s.trace[len(s.trace)-1].fields
	if strings.Contains(fmt.Sprint(fields), "AUTHORIZATION_FAILED") {
		return
	}
	maps.DeleteFunc(fields, func(path, _ string) bool {
		return path != "" && !strings.HasSuffix(path, "ErrorCode") && !strings.HasSuffix(path, "AuthorizedOperations")
	})
}
