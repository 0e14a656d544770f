// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// The users of a secured broker have the same rights.
const (
	shop   = "shop"
	greedy = "greedy" // each of its clients writes and reads byteRate per second

	allowed = "shop-"       // begins the names that they may read and write
	denied  = "shop-denied" // but for this topic
	visible = "visible"     // they may only describe it
	hidden  = "hidden"      // no ACL names it

	byteRate  = 10_000
	sessionMs = 4000 // of the listener SASL_PLAINTEXT
)

// secured is a broker with the listeners of a site.
type secured struct {
	name  string
	site  *securetest.Site
	addrs map[string]string // by listener
	admin *kadm.Client
}

// startSecured starts the bundled broker and, with MILLRACE_TIER=long, Apache Kafka before it. Both have the same properties.
func startSecured(t *testing.T, exe string) (brokers []*secured) {
	t.Helper()
	site := securetest.NewSite(t, shop, greedy)
	props := []string{"auto.create.topics.enable=false", fmt.Sprint("listener.name.sasl_plaintext.connections.max.reauth.ms=", sessionMs)}
	if long && *withKafka {
		brokers = append(brokers, &secured{name: apache, site: site, addrs: kafkatest.StartSecured(t, site, props...).Addrs})
	}
	brokers = append(brokers, &secured{name: bundled, site: site, addrs: startBundledSecured(t, exe, append(site.Props(), props...))})
	for _, b := range brokers {
		b.furnish(t)
	}
	return brokers
}

func startBundledSecured(t *testing.T, exe string, props []string) map[string]string {
	t.Helper()
	names := append([]string{"PLAINTEXT"}, securetest.Listeners()...)
	free, err := kafkanode.FreeAddrs(len(names))
	must(t, err)
	addrs := map[string]string{}
	var listeners []string
	for i, name := range names {
		addrs[name], listeners = free[i], append(listeners, name+"://"+free[i])
	}
	runBundled(t, exe, "--config", fileOf(t, append(props, "listeners="+strings.Join(listeners, ","))...))
	return addrs
}

// furnish makes the users, ACLs, quotas and topics.
func (b *secured) furnish(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.addrs["PLAINTEXT"]))
	must(t, err)
	t.Cleanup(cl.Close)
	b.admin = kadm.NewClient(cl)
	b.site.AddUsers(t, b.admin)

	users := []string{"User:" + shop, "User:" + greedy}
	securetest.CreateACLs(t, b.admin,
		kadm.NewACLs().Allow(users...).Operations(kadm.OpRead, kadm.OpWrite).Topics(allowed).Groups(allowed).TransactionalIDs(allowed).
			ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Allow(users...).Operations(kadm.OpDescribe).Topics(visible).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Deny(users...).Operations(kadm.OpWrite).Topics(denied).ResourcePatternType(kadm.ACLPatternLiteral))

	quotas, err := b.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(greedy)}, {Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: byteRate}, {Key: "consumer_byte_rate", Value: byteRate}},
	}})
	must(t, err)
	must(t, quotas[0].Err)

	topics := []string{denied, visible, hidden, commandsTopic}
	for _, c := range securedClients {
		topics = append(topics, allowed+topic(c.name, "records"), allowed+topic(c.name, "bulk"))
	}
	created, err := b.admin.CreateTopics(ctx, 1, 1, nil, topics...)
	must(t, cmp.Or(err, created.Error()))
	warmUp(t, b.addrs["PLAINTEXT"])
	must(t, franzErrand(ctx, errand{login: login{Addr: b.addrs["PLAINTEXT"]}, Topic: visible, Transaction: "warm-up", Count: 1}))
}

// login is the right one of a user, over TLS.
func (b *secured) login(t *testing.T, mechanism, user string) login {
	if mechanism == certificate {
		return b.showing(b.site.CA.Issue(t, user))
	}
	l := b.showing()
	l.Protocol, l.Addr, l.Mechanism = "SASL_SSL", b.addrs["SASL_SSL"], mechanism
	if mechanism == "OAUTHBEARER" {
		return l.as("", b.site.Provider.Token(user))
	}
	return l.as(user, securetest.Password(user))
}

// showing is a login at the listener SSL, with a certificate or without.
func (b *secured) showing(certs ...securetest.Cert) login {
	l := login{Protocol: "SSL", Addr: b.addrs["SSL"], CA: b.site.CA.File, tls: b.site.CA.Client(certs...)}
	for _, c := range certs {
		l.Cert, l.Key, l.Store = c.CertFile, c.KeyFile, c.StoreFile
	}
	return l
}

func (l login) as(user, password string) login {
	l.User, l.Password = user, password
	return l
}

// wrongLogins are those that a broker must refuse, by what is wrong with them.
func (b *secured) wrongLogins(t *testing.T, mechanism string) map[string]login {
	l := b.login(t, mechanism, shop)
	switch mechanism {
	case certificate:
		return map[string]login{"none": b.showing(), "of another authority": b.showing(securetest.NewCA(t).Issue(t, shop))}
	case "OAUTHBEARER":
		return map[string]login{
			"expired token":              l.as("", b.site.Provider.TokenWith(shop, map[string]any{"iat": 1000, "exp": 2000})),
			"token for another audience": l.as("", b.site.Provider.TokenWith(shop, map[string]any{"aud": "billing"})),
		}
	}
	return map[string]login{"wrong password": l.as(shop, "wrong"), "unknown user": l.as("unknown", l.Password)}
}

// fileOf returns the name of a new file with some lines.
func fileOf(t *testing.T, lines ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return file
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
