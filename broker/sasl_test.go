// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// try returns the answer to a request, or nil if the connection is closed.
func (c *client) try(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	resp := req.ResponseKind()
	_, _ = c.nc.Write(frameOf(req, 1))
	_, body, err := readAnswer(c.nc, resp.IsFlexible() && resp.Key() != 18)
	if err != nil {
		return nil
	}
	if err := resp.ReadFrom(body); err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func (c *client) served() bool { return c.try(&kmsg.MetadataRequest{Version: 1}) != nil }

func handshake(mechanism string) kmsg.Request {
	return &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}
}

func saslMessage(text string) kmsg.Request {
	return &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(text)}
}

// rawMessage is an exchange after version 0 of the handshake, which refuses by closing the connection.
func (c *client) rawMessage(message []byte) *kmsg.SASLAuthenticateResponse {
	_, _ = c.nc.Write(framed(message))
	var size uint32
	if binary.Read(c.nc, binary.BigEndian, &size) != nil {
		return &kmsg.SASLAuthenticateResponse{ErrorCode: -1}
	}
	reply, _ := io.ReadAll(io.LimitReader(c.nc, int64(size)))
	return &kmsg.SASLAuthenticateResponse{SASLAuthBytes: reply}
}

// logIn returns the last answer of a login with a version of the handshake.
func (c *client) logIn(version int16, m sasl.Mechanism) (resp *kmsg.SASLAuthenticateResponse) {
	c.t.Helper()
	if code := do[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: version, Mechanism: m.Name()}).ErrorCode; code != 0 {
		return &kmsg.SASLAuthenticateResponse{ErrorCode: code}
	}
	session, message, err := m.Authenticate(c.t.Context(), "")
	for done := false; !done && err == nil; done, message, err = session.Challenge(resp.SASLAuthBytes) {
		if version == 0 {
			resp = c.rawMessage(message)
		} else {
			resp = do[*kmsg.SASLAuthenticateResponse](c, saslMessage(string(message)))
		}
		if resp.ErrorCode != 0 {
			break
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func byPassword(user, password string) []sasl.Mechanism {
	s := scram.Auth{User: user, Pass: password}
	return []sasl.Mechanism{plain.Auth{User: user, Pass: password}.AsMechanism(), s.AsSha256Mechanism(), s.AsSha512Mechanism()}
}

func withPasswords() broker.Config {
	return broker.Config{
		FirstUsers: map[string]string{"shop": "hush", "billing": "hush"},
		Listeners:  []broker.Listener{{Addr: "localhost:1", SASL: &broker.SASL{Mechanisms: securetest.Mechanisms()[:3]}}},
	}.On(vfs.NewMem())
}

// The expectations are what Apache Kafka does: MILLRACE_TIER=long asks it too.
func TestDialoguesOfSASL(t *testing.T) {
	site := securetest.NewSite(t, "shop")
	props := []string{"connection.failed.authentication.delay.ms=0", "listener.name.sasl_plaintext.scram-sha-512.connections.max.reauth.ms=120000"}
	t.Run("on this broker", func(t *testing.T) {
		g := openGated(t, broker.Config{FirstUsers: map[string]string{"shop": securetest.Password("shop")}},
			slices.Concat(site.Props(), props, []string{"listeners=SASL_PLAINTEXT://:1,SASL_SSL://:2,SSL://:3"})...)
		tryDialogues(t, site, func() *client { return g.connect(0) })
		configs := strings.Join(described(dial(t, g.Broker), kmsg.ConfigResourceTypeBroker, "1"), "\n")
		for _, secret := range []string{"-secret", "eyJ"} {
			if lines := g.log.with(secret); len(lines) > 0 || strings.Contains(configs, secret) || !strings.Contains(configs, "SASL_SSL://:2") {
				t.Errorf("%q in %q or in %s", secret, lines, configs)
			}
		}
	})
	t.Run("on Apache Kafka", func(t *testing.T) {
		testkit.OnlyLong(t) // starts Apache Kafka
		addr := kafkatest.StartSecured(t, site, props...).Addrs["SASL_PLAINTEXT"]
		tryDialogues(t, site, func() *client {
			nc, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { nc.Close() })
			return &client{t: t, nc: nc}
		})
	})
}

func tryDialogues(t *testing.T, site *securetest.Site, connect func() *client) {
	for _, m := range securetest.Mechanisms() {
		for version := range int16(2) {
			c := connect()
			resp := c.logIn(version, site.SASL(m, "shop"))
			ends := version == 1 && (m == "SCRAM-SHA-512" || m == "OAUTHBEARER")
			if resp.ErrorCode != 0 || !c.served() || ends != (resp.SessionLifetimeMillis > 0) {
				t.Errorf("%s, handshake v%d: %+v", m, version, resp)
			}
		}
	}
	for _, m := range byPassword("shop", "wrong") {
		if resp := connect().logIn(0, m); resp.ErrorCode != -1 {
			t.Errorf("%s, handshake v0, a wrong password: %+v", m.Name(), resp)
		}
	}
	type say = []kmsg.Request
	metadata, right := &kmsg.MetadataRequest{Version: 1}, saslMessage("\x00shop\x00shop-secret")
	bearer := func(actsFor string, claims map[string]any) kmsg.Request {
		return saslMessage("n," + actsFor + ",\x01auth=Bearer " + site.Provider.TokenWith("shop", claims) + "\x01trace=1\x01\x01")
	}
	for i, tt := range []struct {
		say
		want string // a pattern
	}{
		{say{metadata}, `closed`},
		{say{right}, `closed`},
		{say{handshake("GSSAPI"), metadata}, `33 of 4; closed`},
		{say{handshake("PLAIN"), handshake("PLAIN"), metadata}, `0 of 4; 34 of 0; closed`},
		{say{handshake("PLAIN"), right, handshake("PLAIN"), right, metadata}, `0 of 4; 0; 34 of 0; 34.*; served`},
		{say{handshake("PLAIN"), saslMessage("shop\x00shop\x00shop-secret"), metadata}, `0 of 4; 0; served`},
		{say{handshake("PLAIN"), saslMessage("admin\x00shop\x00shop-secret"), metadata}, `0 of 4; 58.*; closed`},
		{say{handshake("PLAIN"), saslMessage("\x00shop-secret\x00shop"), right}, `0 of 4; 58Authentication failed: Invalid username or password; closed`},
		{say{handshake("PLAIN"), saslMessage("\x00nobody\x00"), metadata}, `0 of 4; 58.*; closed`},
		{say{handshake("SCRAM-SHA-256"), right}, `0 of 4; 58Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256`},
		{say{handshake("SCRAM-SHA-256"), saslMessage("n,a=admin,n=shop,r=abc")}, `0 of 4; 58.*`},
		{say{handshake("OAUTHBEARER"), bearer("a=shop", nil), metadata}, `0 of 4; 0; served`},
		{say{handshake("OAUTHBEARER"), bearer("a=admin", nil), metadata}, `0 of 4; 58.*; closed`},
		{say{handshake("OAUTHBEARER"), bearer("", map[string]any{"aud": "x"}), saslMessage("\x01"), metadata}, `0 of 4; 0{"status":"invalid_token"}; 58{"status":"invalid_token"}; closed`},
	} {
		c := connect()
		var got []string
		for _, req := range tt.say {
			got = append(got, gistOf(c.try(req)))
		}
		if !regexp.MustCompile("^" + tt.want + "$").MatchString(strings.Join(got, "; ")) {
			t.Errorf("dialogue %d: %q, want %s", i, got, tt.want)
		}
	}
}

func gistOf(resp kmsg.Response) string {
	switch r := resp.(type) {
	case nil:
		return "closed"
	case *kmsg.SASLHandshakeResponse:
		return fmt.Sprint(r.ErrorCode, " of ", len(r.SupportedMechanisms))
	case *kmsg.SASLAuthenticateResponse:
		return fmt.Sprint(r.ErrorCode, deref(r.ErrorMessage), string(r.SASLAuthBytes))
	default:
		return "served"
	}
}

func TestNoOtherRequestIsAnsweredBeforeTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGated(t, withPasswords())
		for _, k := range do[*kmsg.ApiVersionsResponse](g.connect(0), new(kmsg.ApiVersionsRequest)).ApiKeys {
			req := kmsg.RequestForKey(k.ApiKey)
			if req == nil || slices.Contains([]int16{17, 18, 36}, k.ApiKey) {
				continue
			}
			req.SetVersion(k.MaxVersion)
			halfway := g.connect(0)
			halfway.try(handshake("SCRAM-SHA-256"))
			halfway.try(saslMessage("n,,n=shop,r=abc"))
			if g.connect(0).try(req) != nil || halfway.try(req) != nil {
				t.Errorf("%s is answered", kmsg.NameForKey(k.ApiKey))
			}
		}
	})
}

func TestAnUnknownUserFailsAsAWrongPasswordDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := withPasswords()
		g := openGated(t, cfg)
		for i := range 3 {
			start := time.Now()
			wrong, unknown := g.connect(0).logIn(1, byPassword("shop", "x")[i]), g.connect(0).logIn(1, byPassword("nobody", "hush")[i])
			if wrong.ErrorCode != 58 || gistOf(wrong) != gistOf(unknown) || time.Since(start) != 200*time.Millisecond {
				t.Errorf("%s and %s after %v", gistOf(wrong), gistOf(unknown), time.Since(start))
			}
		}
		if g.wantLogins("failed", 6); len(g.log.with("authentication failed")) != 6 {
			t.Errorf("logged: %q", g.log.with("WARN"))
		}
		salt := func(g *gated, user string) string {
			c := g.connect(0)
			c.try(handshake("SCRAM-SHA-512"))
			return strings.SplitN(gistOf(c.try(saslMessage("n,,n="+user+",r=abc"))), ",", 2)[1]
		}
		decoy := salt(g, "nobody")
		g.Close()
		g = openGated(t, cfg)
		if salt(g, "nobody") != decoy || len(salt(g, "shop")) != len(decoy) || salt(g, "other") == decoy || salt(openGated(t, withPasswords()), "nobody") == decoy {
			t.Errorf("the salt %s tells that its user does not exist", decoy)
		}
	})
}

func TestASessionLastsWhileItIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGated(t, withPasswords(), "connections.max.reauth.ms=60000")
		shop := byPassword("shop", "hush")
		c := g.connect(0)
		for range 3 {
			resp := c.logIn(1, shop[1])
			if time.Sleep(59 * time.Second); resp.SessionLifetimeMillis != 60_000 || !c.served() {
				t.Fatalf("not served after %+v", resp)
			}
			time.Sleep(2 * time.Second) // an idle client may renew late
		}
		if c.served() {
			t.Error("served after the end of the session")
		}
		g.wantLogins("renewed", 2)
		g.wantLogins("expired", 1)
		for name, again := range map[string]sasl.Mechanism{"user": byPassword("billing", "hush")[1], "password": byPassword("shop", "x")[1], "mechanism": shop[2]} {
			c := g.connect(0)
			if c.logIn(1, shop[1]).ErrorCode != 0 || c.logIn(1, again).ErrorCode == 0 || c.served() {
				t.Errorf("renewed with another %s", name)
			}
		}
	})
}

func TestAClientLosesNothingToReauthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGated(t, withPasswords(), "connections.max.reauth.ms=10000", "super.users=User:shop")
		mustCreate(dial(t, g.Broker), "t", 1)
		cl := newKgo(t, g.Broker, kgo.SASL(byPassword("shop", "hush")[1]), kgo.ConsumeTopics("t"),
			kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return g.sockets[0].Dial(ctx) }))
		for _, v := range numbered("v", 40) {
			if err := cl.ProduceSync(t.Context(), records("t", []string{v})...).FirstErr(); err != nil || take(t.Context(), t, cl, 1)[0] != v {
				t.Fatalf("%s is lost: %v", v, err)
			}
			time.Sleep(time.Second)
		}
		g.wantLogins("expired", 0)
		g.wantLogins("failed", 0)
	})
}

func TestPlainWithAnEmptyListOfUsersTakesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGated(t, withPasswords(), `sasl.jaas.config=a.PlainLoginModule required username="shop" password="hush";`)
		for _, m := range byPassword("shop", "hush") {
			if resp := g.connect(0).logIn(1, m); (resp.ErrorCode != 0) != (m.Name() == "PLAIN") {
				t.Errorf("%s: %s", m.Name(), gistOf(resp))
			}
		}
	})
}

func TestAFirstUserThatIsNotCreatedIsToldOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := withPasswords()
		openGated(t, cfg).Close()
		cfg.FirstUsers = map[string]string{"shop": "hush", "admin": "hush"}
		if lines := openGated(t, cfg).log.with("is not created"); len(lines) != 1 || !strings.Contains(lines[0], "admin") {
			t.Errorf("the log has %q, want one line about admin", lines)
		}
	})
}

func TestChangesOfUsersHoldAtOnceAndAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const odd = "a=2C,\u00e4"
		cfg := withPasswords()
		g := openGated(t, cfg)
		admin := kadm.NewClient(newKgo(t, g.Broker, kgo.Dialer(g.Dial)))
		results, err := admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "shop", Mechanism: kadm.ScramSha256}},
			[]kadm.UpsertSCRAM{{User: odd, Mechanism: kadm.ScramSha512, Iterations: 5000, Password: "hush"}})
		if err != nil || !results.Ok() {
			t.Fatal(results, err)
		}
		admin.Close()
		for range 2 {
			for _, m := range append(byPassword("shop", "hush"), byPassword(odd, "hush")...) {
				if resp := g.connect(0).logIn(1, m); (resp.ErrorCode != 0) != (m.Name() == "SCRAM-SHA-256") {
					t.Errorf("%s: %s", m.Name(), gistOf(resp))
				}
			}
			g.Close()
			g = openGated(t, cfg)
		}
	})
}

func TestStrangersGetLittleTimeAndMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGated(t, withPasswords())
		user, long, slow, talker, start := g.connect(0), g.connect(0), g.connect(0), g.connect(0), time.Now()
		user.logIn(1, byPassword("shop", "hush")[0])
		_, _ = slow.nc.Write(framed(make([]byte, 60_000))[:50_000])
		_, _ = long.nc.Write(framed(make([]byte, 70_000))[:4])
		long.closed()
		answers := 0
		for ; answers < 100 && talker.try(new(kmsg.ApiVersionsRequest)) != nil; answers++ {
		}
		if g.RequestMemoryInUse() != 0 || answers != 10 || time.Since(start) > time.Second {
			t.Errorf("%d bytes held, %d answers after %v", g.RequestMemoryInUse(), answers, time.Since(start))
		}
		if slow.closed(); time.Since(start) != 30*time.Second || !user.served() {
			t.Errorf("the slow one is closed after %v, or the user with it", time.Since(start))
		}
		synctest.Wait()
		g.wantLogins("dropped", 1)
	})
}

func TestSilentConnectionsKeepNobodyOut(t *testing.T) {
	for _, limit := range []string{"max.connections=5", "listener.name.sasl_plaintext.max.connections=5"} {
		synctest.Test(t, func(t *testing.T) {
			g := openGated(t, withPasswords(), limit)
			var members []*client
			for range 5 {
				for range 10 {
					g.connect(0)
					synctest.Wait()
				}
				c := g.connect(0)
				c.logIn(1, byPassword("shop", "hush")[0])
				members = append(members, c)
				synctest.Wait()
			}
			if g.connect(0).try(handshake("PLAIN")) != nil || slices.ContainsFunc(members, func(c *client) bool { return !c.served() }) {
				t.Errorf("%s: a user has lost its connection, or the limit is exceeded", limit)
			}
			mustCreate(dial(t, g.Broker), "of-the-program", 1)
		})
	}
}
