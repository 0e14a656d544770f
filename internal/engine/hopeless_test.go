// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// What no other try changes ends the application, with an error that says what is wrong.
func TestAnApplicationThatItsGroupNeverTakesEnds(t *testing.T) {
	b := bundled(t, broker.Config{})
	b.create(t, 1, "in", "out")
	start := func(session time.Duration) string {
		a, err := engine.Start(t.Context(), counting(t, "n"), engine.Config{
			Guarantee: guarantee,
			Link:      kafkaio.Config{Brokers: []string{b.addr}, Dialer: b.dial}, SessionTimeout: session, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer closeApp(a) //nolint:errcheck // what it ends with is looked at before
		waitFor(t, "the end of the application", func() bool { return a.State() == engine.Failed })
		return a.Err().Error()
	}
	if err := start(2 * time.Hour); !strings.Contains(err, "session timeout is outside") || !strings.Contains(err, "INVALID_SESSION_TIMEOUT") {
		t.Errorf("with a session of two hours: %s", err)
	}
	other := b.client(t, kgo.ConsumerGroup("app"), kgo.ConsumeTopics("in"))
	waitFor(t, "another consumer in the group", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		other.PollFetches(ctx)
		_, generation := other.GroupMetadata()
		return generation > 0
	})
	if err := start(0); !strings.Contains(err, "another consumer group") {
		t.Errorf("with the id of another group: %s", err)
	}
}

// guardedPort is a connection to a port that wants SASL, and gets none: the broker tells its
// versions, and closes at the next request.
type guardedPort struct{ net.Conn }

func (c guardedPort) Write(b []byte) (int, error) {
	if b[5] != byte(kmsg.ApiVersions.Int16()) {
		_ = c.Close()
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c guardedPort) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		err = io.EOF // as if the other end had closed
	}
	return n, err
}

func TestTheLogSaysThatAPortMayWantSASL(t *testing.T) {
	b := bundled(t, broker.Config{})
	logs := &logBuffer{}
	a, err := engine.Start(t.Context(), counting(t, "n"), engine.Config{
		Guarantee: guarantee,
		Link: kafkaio.Config{Brokers: []string{b.addr}, Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := b.dial(ctx, network, address)
			return guardedPort{c}, err
		}},
		Log: slog.New(slog.NewTextHandler(logs, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the cause in the log", func() bool { return logs.count("it may require SASL") > 0 })
	if s := a.State(); s != engine.WaitingForBroker {
		t.Errorf("the application is %v", s)
	}
	if err := closeApp(a); err != nil {
		t.Error(err)
	}
}

// ACLs that let the application's user describe the group, but not read it, end the application as well.
func TestIntegrationAnApplicationThatMayNotReadItsGroupEnds(t *testing.T) {
	k := kafkatest.Start(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	b := target{addr: k.Addr, dial: (&net.Dialer{}).DialContext}
	b.create(t, 1, "in", "out")
	only := kadm.NewACLs().Groups("app").ResourcePatternType(kadm.ACLPatternLiteral).
		Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpDescribe)
	made, err := kadm.NewClient(b.client(t)).CreateACLs(t.Context(), only)
	if err != nil || len(made) != 1 || made[0].Err != nil {
		t.Fatalf("allow no more than DESCRIBE on the group: %v, %v", made, err)
	}
	a, err := engine.Start(t.Context(), counting(t, "n"), (&process{b: b}).config())
	if err != nil {
		t.Fatal(err)
	}
	<-a.Done()
	if err := a.Err(); !errors.Is(err, kerr.GroupAuthorizationFailed) || !strings.Contains(err.Error(), "may not READ the group") {
		t.Errorf("ended with %v", err)
	}
}
