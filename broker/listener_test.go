// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vnet"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// setLines sets lines of a server.properties.
func setLines(cfg *broker.Config, lines ...string) error {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, "=")
		if err := cfg.Set(name, value); err != nil && !errors.Is(err, broker.ErrIgnoredProperty) {
			return err
		}
	}
	return nil
}

func TestRecordsPassEveryListenerOfKafkasProperties(t *testing.T) {
	site := securetest.NewSite(t, "shop")
	cfg := broker.Config{
		Dir: t.TempDir(), FirstUsers: map[string]string{"shop": securetest.Password("shop")},
		Authorizer: func(a broker.Access) bool { return a.Principal == "User:shop" },
	}
	lines := append(site.Props(), "listeners=SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0")
	if err := setLines(&cfg, lines...); err != nil {
		t.Fatal(err)
	}
	b := open(t, cfg)
	long := strings.Repeat("x", 300<<10) // without TLS it is sent from the file
	try := func(e broker.Endpoint, topic string, secure *tls.Config, opts ...kgo.Opt) {
		cl := newKgo(t, b, append(opts, kgo.SeedBrokers(e.Advertise), kgo.DialTLSConfig(secure), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
		defer cl.Close()
		if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatalf("%s: %v", topic, err)
		}
		if err := cl.ProduceSync(t.Context(), records(topic, []string{long})...).FirstErr(); err != nil {
			t.Fatalf("%s: %v", topic, err)
		}
		if cl.AddConsumeTopics(topic); take(t.Context(), t, cl, 1)[0] != long {
			t.Errorf("%s: the record has changed", topic)
		}
	}
	try(b.Endpoints()[0], "certificate", site.CA.Client(site.CA.Issue(t, "shop")))
	for _, m := range securetest.Mechanisms() {
		try(b.Endpoints()[1], m, nil, kgo.SASL(site.SASL(m, "shop")))
		try(b.Endpoints()[2], m+"-TLS", site.CA.Client(), kgo.SASL(site.SASL(m, "shop")))
	}
}

// A gated broker has its listeners in memory, whatever their addresses.
type gated struct {
	*broker.Broker
	t       *testing.T
	sockets []*vnet.Listener
	log     logLines
	metrics *prometheus.Registry
}

func openGated(t *testing.T, cfg broker.Config, lines ...string) *gated {
	t.Helper()
	g := &gated{t: t, metrics: prometheus.NewRegistry()}
	cfg.Metrics, cfg.Logger = g.metrics, slog.New(slog.NewTextHandler(&g.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	cfg.ListenFunc = func(_, addr string) (net.Listener, error) {
		g.sockets = append(g.sockets, vnet.Listen(addr))
		return g.sockets[len(g.sockets)-1], nil
	}
	if err := setLines(&cfg, lines...); err != nil {
		t.Fatal(err)
	}
	g.Broker = open(t, cfg)
	return g
}

func (g *gated) connect(listener int) *client {
	nc, err := g.sockets[listener].Dial(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { nc.Close() })
	return &client{t: g.t, nc: nc}
}

func (g *gated) wantLogins(outcome string, want float64) {
	g.t.Helper()
	if got := scrapeOf(g.t, g.metrics).value("authentications_total", "listener", g.Endpoints()[0].Name, "outcome", outcome); got != want {
		g.t.Errorf("%v logins have %s, want %v", got, outcome, want)
	}
}

func TestEachListenerAdvertisesItsOwnAddress(t *testing.T) {
	g := openGated(t, broker.Config{}, "advertised.listeners=outside://[2001:db8::1]:2, inside://broker.test:1", "listeners=INSIDE://:11,OUTSIDE://:12,QUORUM://:13",
		"listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT", "controller.listener.names=QUORUM")
	for i, want := range []string{"broker.test 1", "2001:db8::1 2"} {
		c := g.connect(i)
		m := metadataOf(c, 12).Brokers[0]
		f := do[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
		d := do[*kmsg.DescribeClusterResponse](c, kmsg.NewPtrDescribeClusterRequest()).Brokers[0]
		if got := fmt.Sprintln(m.Host, m.Port, f.Host, f.Port, d.Host, d.Port); got != fmt.Sprintln(want, want, want) {
			t.Errorf("listener %d tells %s, want %s", i, got, want)
		}
	}
	if g.Addr() != "broker.test:1" || len(g.Endpoints()) != 2 {
		t.Errorf("Addr() = %s, Endpoints() = %v", g.Addr(), g.Endpoints())
	}
}

func TestAPublicListenerWithoutAuthenticationSaysSo(t *testing.T) {
	ca := securetest.NewCA(t)
	cert := ca.Issue(t, "localhost").StoreFile
	for l, want := range map[broker.Listener]int{
		{Addr: "127.0.0.1:1"}:                                         0,
		{Addr: "[::1]:1", Advertise: "localhost:1"}:                   0,
		{Addr: ":1"}:                                                  1,
		{Addr: "192.0.2.1:1"}:                                         1,
		{Addr: "127.0.0.1:1", Advertise: "broker.test:1"}:             1,
		{Addr: ":1", SASL: &broker.SASL{}}:                            0,
		{Addr: ":1", TLS: &broker.TLS{Cert: cert}}:                    1,
		{Addr: ":1", TLS: &broker.TLS{Cert: cert, ClientCA: ca.File}}: 0,
		{Addr: ":1", TLS: &broker.TLS{Cert: cert, ClientCA: ca.File, ClientCertOptional: true}}: 1,
	} {
		g := openGated(t, broker.Config{Listeners: []broker.Listener{l}})
		if got := g.log.with("public address and no authentication"); len(got) != want {
			t.Errorf("%+v warns %q, want %d lines", l, got, want)
		}
	}
}

func TestTheLogNamesWhatClientsCannotSee(t *testing.T) {
	cfg := broker.Config{
		Listeners:   []broker.Listener{{Addr: "127.0.0.1:1", TLS: &broker.TLS{Cert: securetest.NewCA(t).Issue(t, "localhost").StoreFile}, SASL: &broker.SASL{}}},
		CheckRecord: func(broker.Record) error { return errors.New("an order must be JSON") },
	}
	if err := cfg.Set("ssl.client.auth", "required"); err != nil {
		t.Fatal(err)
	}
	g := openGated(t, cfg)
	c := dial(t, g.Broker)
	mustCreate(c, "t", 1)
	produce(c, -1, "t", 0, batch("x"))
	for _, want := range []string{"asks for no client certificate", "in memory", "an order must be JSON"} {
		if lines := g.log.with(want); len(lines) != 1 || strings.Contains(lines[0], "DEBUG") {
			t.Errorf("the log does not say %q once", want)
		}
	}
}

func TestTheLogNamesAClientOfAnotherProtocol(t *testing.T) {
	for sent, want := range map[string]string{
		"GET / HTTP/1.1\r\n": "speaks HTTP", "POST /subjects HTTP/1.1\r\n": "speaks HTTP", "PRI * HTTP/2.0\r\n": "speaks HTTP", "\x16\x03\x01\x02\x00": "speaks TLS",
	} {
		for _, sasl := range []*broker.SASL{nil, {}} {
			g := openGated(t, broker.Config{Listeners: []broker.Listener{{Addr: "127.0.0.1:1", SASL: sasl}}})
			c := g.connect(0)
			_, _ = c.nc.Write([]byte(sent))
			if c.closed(); len(g.log.with(want)) != 1 {
				t.Errorf("after %q, with SASL %v, the log does not say %q once", sent, sasl != nil, want)
			}
		}
	}
}

func TestMistakesInListenersAreNamedWithoutSecrets(t *testing.T) {
	for lines, want := range map[string]string{
		"listeners=OUT://:1":                                                "OUT has no protocol",
		"listeners=SSL://:1":                                                "needs a certificate",
		"listeners=SSL://:1|ssl.client.auth=required":                       "ssl.truststore.location",
		"listeners=SSL://:1|listener.name.sl.ssl.client.auth=required":      "no listener has that name",
		"listeners=SSL://:1|advertised.listeners=OUT://a:1":                 "no listener has that name",
		"listeners=SSL://:1|ssl.keystore.certificate.chain=-----BEGIN hush": "truncated",
		"listeners=PLAINTEXT://:1|sasl.enabled.mechanisms=PLAIN":            "no listener has TLS or SASL",
		"listeners=SASL_PLAINTEXT://:1|sasl.enabled.mechanisms=OAUTHBEARER": "jwks.endpoint.url",
		"sasl.enabled.mechanisms=GSSAPI":                                    "Kerberos",
		"ssl.keystore.key=hush":                                             "want PEM",
		"ssl.keystore.pasword=hush":                                         "unknown",
		"config.providers.vault.param.token=hush":                           "not supported",
		"ssl.enabled.protocols=TLSv1":                                       "TLSv1.2",
		"principal.builder.class=com.example.Builder":                       "no Java",
		`sasl.jaas.config=a.PlainLoginModule required user_a="hush"`:        "semicolon",
	} {
		cfg := broker.Config{Logger: quiet, ListenFunc: func(string, string) (net.Listener, error) { return nil, errors.ErrUnsupported }}
		err := setLines(&cfg, strings.Split(lines, "|")...)
		if err == nil {
			_, err = broker.Open(t.Context(), cfg)
		}
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "hush") {
			t.Errorf("%s: %v, want %q", lines, err, want)
		}
	}
}

func TestAClientIsTheUserOfItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := securetest.NewCA(t)
		g := openGated(t, broker.Config{}, "listeners=SSL://:1,OPTIONAL://:2", "listener.security.protocol.map=OPTIONAL:SSL",
			"ssl.keystore.location="+ca.Issue(t, "localhost").StoreFile, "ssl.truststore.location="+ca.File,
			"ssl.client.auth=required", "listener.name.optional.ssl.client.auth=requested", "ssl.principal.mapping.rules=RULE:CN=(S.*)/$1/L")
		expired := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "Shop"}, NotAfter: time.Now().Add(-time.Hour)})
		for i, tt := range []struct {
			listener int
			tls      *tls.Config
			want     string
		}{
			{0, ca.Client(ca.Issue(t, "Shop")), "User:shop"},
			{1, ca.Client(), "User:ANONYMOUS"},
			{0, ca.Client(), "closed"},
			{0, ca.Client(expired), "closed"},
			{0, ca.Client(ca.Issue(t, "without a rule")), "closed"},
			{1, ca.Client(securetest.NewCA(t).Issue(t, "Shop")), "closed"},
		} {
			c := g.connect(tt.listener)
			c.nc = tls.Client(c.nc, tt.tls)
			got := "closed"
			if resp, ok := c.try(new(kmsg.DescribeUserSCRAMCredentialsRequest)).(*kmsg.DescribeUserSCRAMCredentialsResponse); ok {
				got = deref(resp.ErrorMessage) // the refusal names the principal
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("client %d: %q, want %s", i, got, tt.want)
			}
		}
		g.wantLogins("failed", 3)
		mustCreate(dial(t, g.Broker), "of-the-program", 1)
	})
}
