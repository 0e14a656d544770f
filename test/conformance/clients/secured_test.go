// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

const securedFile = "testdata/secured.jsonl"

// certificate stands beside the mechanisms of SASL for the login by a client certificate.
const certificate = "certificate"

var long = testkit.Long()

// A securedClient is a client that does errands.
type securedClient struct {
	name  string
	start func(*testing.T) runner
	usual string   // its mechanism in the steps that are not about logging in
	quick bool     // it runs without MILLRACE_TIER=long too, with that mechanism alone
	lacks []string // words in the names of the steps that it can't take
}

var securedClients = []securedClient{
	{"java", javaErrands, "SCRAM-SHA-512", false, nil},
	{"franz-go", inProcess(franzErrand), "SCRAM-SHA-512", true, nil},
	{"sarama", inProcess(saramaErrand), "OAUTHBEARER", true, nil},
	{"kafka-go", inProcess(kafkaGoErrand), "SCRAM-SHA-256", false, []string{"OAUTHBEARER", "transaction"}},
	{"kcat", kcatErrands, certificate, true, []string{"OAUTHBEARER", "session"}},
	{"confluent-kafka", pythonErrands("confluent-kafka"), "PLAIN", true, nil},
	{"kafka-python", pythonErrands("kafka-python"), "PLAIN", false, nil},
	{"aiokafka", pythonErrands("aiokafka"), certificate, false, nil},
	{"kafkajs", kafkaJSErrands, "SCRAM-SHA-256", true, nil},
}

func TestSecured(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: starts brokers and clients")
	}
	if *rewrite && (!long || !*withKafka) {
		t.Skip("-rewrite needs Apache Kafka and MILLRACE_TIER=long")
	}
	exe := buildBundled(t)
	brokers := startSecured(t, exe)
	all := &comparison{recorded: readRecorded(t, securedFile)}
	t.Run("all", func(t *testing.T) {
		for _, c := range securedClients {
			if long || c.quick {
				t.Run(c.name, func(t *testing.T) { all.runSecured(t, c.name, brokers, c.visit) })
			}
		}
		t.Run("commands", func(t *testing.T) {
			t.Parallel()
			for _, b := range brokers {
				t.Run(b.name, commands{b, exe}.test)
			}
		})
		if long {
			t.Run("tools", func(t *testing.T) { all.runSecured(t, "tools", brokers, securedTools) })
		}
	})
	if *rewrite {
		writeRecorded(t, securedFile, all.recorded)
	}
}

// runSecured runs a program on each broker, and compares the steps that it took with the recorded ones.
func (c *comparison) runSecured(t *testing.T, program string, brokers []*secured, run func(*testing.T, *secured, *outcomes)) {
	t.Parallel()
	for _, b := range brokers {
		t.Run(b.name, func(t *testing.T) {
			out := &outcomes{steps: steps{}}
			run(t, b, out)
			out.check(t)
			c.mu.Lock()
			defer c.mu.Unlock()
			if *rewrite && b.name == apache {
				c.recorded[program] = out.steps
			}
			want := maps.Clone(c.recorded[program])
			maps.DeleteFunc(want, func(step, _ string) bool { return !long && out.steps[step] == "" })
			if diff := cmp.Diff(want, out.steps); diff != "" {
				t.Errorf("not what Apache Kafka gave when it was recorded (-recorded +now):\n%s", diff)
			}
		})
	}
}

// A visit is the errands of one client on one broker.
type visit struct {
	*secured
	t      *testing.T
	client securedClient
	run    runner
	out    *outcomes
}

func (c securedClient) visit(t *testing.T, b *secured, out *outcomes) {
	v := &visit{b, t, c, c.start(t), out}
	for _, mechanism := range append(securetest.Mechanisms(), certificate) {
		if long || mechanism == c.usual {
			v.logIn(mechanism)
		}
	}
	v.rights()
	if long {
		v.quotas()
	}
}

// step does an errand and notes its outcome. Fields that are left out mean one small record of the client's own topic.
func (v *visit) step(scenario, step string, e errand) (took time.Duration) {
	name := scenario + " " + step
	if slices.ContainsFunc(v.client.lacks, func(word string) bool { return strings.Contains(name, word) }) {
		return 0
	}
	e.ClientID, e.Count, e.Size = topic(v.client.name, name), max(e.Count, 1), max(e.Size, 1)
	if e.Topic == "" {
		e.Topic = v.own("records")
	}
	if e.TimeoutMs == 0 {
		e.TimeoutMs = 60_000
	}
	ctx, cancel := context.WithTimeout(v.t.Context(), 5*time.Minute)
	defer cancel()
	begin := time.Now()
	err := v.run(ctx, e)
	took = time.Since(begin)
	v.t.Logf("%s took %v: %v", name, took.Round(10*time.Millisecond), err)
	outcome := cause(err)
	if scenario == certificate && err != nil {
		outcome = "failed" // whether the client sees the alert of TLS or a reset is a race
	}
	v.out.got(scenario, step, outcome)
	return took
}

// own names a topic, a group or a transactional id that the client may use.
func (v *visit) own(name string) string { return allowed + topic(v.client.name, name) }

func (v *visit) logIn(mechanism string) {
	right := v.login(v.t, mechanism, shop)
	switch {
	case v.client.name != "kcat" || !strings.HasPrefix(mechanism, "SCRAM"):
		v.step(mechanism, "write", errand{login: right})
		v.step(mechanism, "read", errand{login: right, Group: v.own(mechanism)})
	case v.name == bundled: // Apache Kafka refuses the nonce of librdkafka before 2.6.1, which the installed kcat may have
		must(v.t, v.run(v.t.Context(), errand{login: right, Topic: v.own("records"), Count: 1, Size: 1, TimeoutMs: 60_000}))
	}
	for step, wrong := range v.wrongLogins(v.t, mechanism) {
		v.step(mechanism, step, errand{login: wrong, TimeoutMs: 10_000})
	}
	if mechanism != certificate {
		right.Protocol, right.Addr, right.CA, right.tls = "SASL_PLAINTEXT", v.addrs["SASL_PLAINTEXT"], "", nil
		v.step(mechanism, "write beyond the session", errand{login: right, Count: 2, PauseMs: sessionMs * 5 / 4})
	}
}

func (v *visit) rights() {
	l := v.login(v.t, v.client.usual, shop)
	v.step("ACLs", "write a visible topic", errand{login: l, Topic: visible})
	v.step("ACLs", "write a hidden topic", errand{login: l, Topic: hidden})
	v.step("ACLs", "write a hidden topic that does not exist", errand{login: l, Topic: "missing"})
	v.step("ACLs", "write a denied topic", errand{login: l, Topic: denied})
	v.step("ACLs", "read a visible topic", errand{login: l, Topic: visible, Group: v.own(visible)})
	v.step("ACLs", "read a hidden topic", errand{login: l, Topic: hidden, Group: v.own(hidden), TimeoutMs: 20_000})
	v.step("ACLs", "read in a hidden group", errand{login: l, Group: hidden})
	v.step("ACLs", "transaction", errand{login: l, Transaction: v.own("id")})
	v.step("ACLs", "transaction with a hidden id", errand{login: l, Transaction: hidden})
	v.step("ACLs", "transaction on a visible topic", errand{login: l, Topic: visible, Transaction: v.own(visible)})
}

// quotas moves the bytes of 15 seconds. Brokers let those of 11 seconds pass at once, so a
// client that is held to its quota takes two seconds at least, however fast the machine is.
func (v *visit) quotas() {
	e := errand{login: v.login(v.t, v.client.usual, greedy), Topic: v.own("bulk"), Count: 15, Size: byteRate}
	v.out.got("quotas", "write is slowed", v.step("quotas", "write", e) > 2*time.Second)
	e.Group = v.own("bulk")
	v.out.got("quotas", "read is slowed", v.step("quotas", "read", e) > 2*time.Second)
}
