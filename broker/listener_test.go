// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"crypto/tls"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/securetest"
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
