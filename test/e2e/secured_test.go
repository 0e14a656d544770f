// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// session is how long a login by SASL lasts. The client logs in again a second before the end,
// and Apache Kafka refuses that within a second of the last time.
const session = 3 * time.Second

// secured is a broker with TLS, SASL and ACLs.
type secured struct {
	*securetest.Site
	addrs  map[string]string // by listener
	client *kgo.Client       // of a super user
	admin  *kadm.Client
}

func TestOnASecuredBroker(t *testing.T) {
	t.Parallel()
	site := securetest.NewSite(t, "hello")
	reauth := fmt.Sprint("connections.max.reauth.ms=", session.Milliseconds())
	t.Run("bundled", func(t *testing.T) { onSecured(t, site, openSecured(t, append(site.Props(), reauth))) })
	if testkit.Long() {
		t.Run("kafka", func(t *testing.T) { onSecured(t, site, kafkatest.StartSecured(t, site, reauth).Addrs) })
	}
}

func onSecured(t *testing.T, site *securetest.Site, addrs map[string]string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs["PLAINTEXT"]), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	check(t, err)
	t.Cleanup(client.Close)
	s, program := &secured{site, addrs, client, kadm.NewClient(client)}, testkit.Build(t, "examples/hello")
	site.AddUsers(t, s.admin)
	t.Run("the least rights suffice", s.leastRightsSuffice)
	t.Run("a missing right is named", s.missingRightsAreNamed)
	t.Run("a right that is taken away is named", s.revokedRightsAreNamed)
	t.Run("a missing token is waited for, a refused one is the end", s.tokensFail)
	t.Run("a wrong login ends a program", func(t *testing.T) { s.wrongLoginsEnd(t, program) })
	t.Run("a program counts with every login", func(t *testing.T) { s.countsWithEveryLogin(t, program) })
}

// openSecured runs the bundled broker with the listeners of a site, and returns their addresses.
func openSecured(t *testing.T, props []string) map[string]string {
	var listeners []string
	for _, name := range append([]string{"PLAINTEXT"}, securetest.Listeners()...) {
		listeners = append(listeners, name+"://127.0.0.1:0")
	}
	var cfg broker.Config
	for _, p := range append(props, "listeners="+strings.Join(listeners, ",")) {
		name, value, _ := strings.Cut(p, "=")
		if err := cfg.Set(name, value); !errors.Is(err, broker.ErrIgnoredProperty) {
			check(t, err)
		}
	}
	b, err := broker.Open(t.Context(), cfg)
	check(t, err)
	t.Cleanup(func() { check(t, b.Close()) })
	addrs := map[string]string{}
	for _, e := range b.Endpoints() {
		addrs[e.Name] = e.Addr
	}
	return addrs
}

// flags are those of a program at a listener.
func (s *secured) flags(t *testing.T, listener, more string) []string {
	return append(strings.Fields(more), "--brokers", s.addrs[listener], "--ca", s.CA.File, "--data", t.TempDir(), "--http", "")
}

const asHello = "--user hello --password hello-secret "

// Each run restores the count of the run before it. The first two outlast their sessions and tokens.
func (s *secured) countsWithEveryLogin(t *testing.T, program string) {
	s.prepare(t, "lines", "word-counts", leastRights("hello", "lines", "word-counts"))
	cert, token := s.CA.Issue(t, "hello"), filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(token, []byte(s.Provider.Token("hello")), 0o600))
	s.Provider.SetLifetime(3 * session)
	defer s.Provider.SetLifetime(time.Hour)
	count := s.counter(t, "lines", "word-counts")
	for _, run := range []struct {
		listener, flags string
		lasts           time.Duration
	}{
		{"SASL_SSL", asHello + "--guarantee exactly-once --token-url " + s.Provider.TokenURL, 3 * session},
		{"SASL_SSL", asHello + "--sasl-mechanism SCRAM-SHA-512", session},
		{"SASL_SSL", asHello + "--sasl-mechanism SCRAM-SHA-256 --guarantee exactly-once", 0},
		{"SASL_SSL", asHello, 0},
		{"SASL_SSL", "--token-file " + token, 0},
		{"SSL", "--guarantee exactly-once --cert " + cert.CertFile + " --key " + cert.KeyFile, 0},
	} {
		cmd := start(t, program, s.flags(t, run.listener, run.flags+" --commit-interval 50ms")...)
		count()
		for begin := time.Now(); time.Since(begin) < run.lasts; {
			count()
		}
		check(t, cmp.Or(cmd.Process.Signal(os.Interrupt), cmd.Wait()))
	}
}

func (s *secured) wrongLoginsEnd(t *testing.T, program string) {
	for _, c := range []struct{ listener, flags, want string }{
		{"SASL_SSL", "--user hello --password not-this", "SASL_AUTHENTICATION_FAILED"},
		{"SASL_SSL", "--user hello --password not-this --sasl-mechanism SCRAM-SHA-256", "SASL_AUTHENTICATION_FAILED"},
		{"SASL_SSL", "--user hello --password not-this --token-url " + s.Provider.TokenURL, "invalid_client"},
		{"SASL_SSL", "--password not-this --sasl-mechanism OAUTHBEARER", "rejects the token"},
		{"SSL", "", "certificate"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		cmd := exec.CommandContext(ctx, program, s.flags(t, c.listener, c.flags)...)
		out, err := cmd.CombinedOutput()
		cancel()
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), c.want) || strings.Contains(string(out), "not-this") {
			t.Errorf("%s %s: %v, want exit code 1, %q and no secret:\n%s", c.listener, c.flags, err, c.want, out)
		}
	}
}

// counter returns a function that writes a word, and waits until its count has grown by one.
func (s *secured) counter(t *testing.T, in, out string) func() {
	reader, err := kgo.NewClient(kgo.SeedBrokers(s.addrs["PLAINTEXT"]), kgo.ConsumeTopics(out), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(t, err)
	t.Cleanup(reader.Close)
	var want uint64
	return func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		s.write(t, in)
		want++
		fetches := reader.PollRecords(ctx, 1)
		check(t, fetches.Err())
		if got := binary.BigEndian.Uint64(fetches.Records()[0].Value); got != want {
			t.Fatalf("the count is %d, want %d", got, want)
		}
	}
}

func (s *secured) write(t *testing.T, topic string) {
	t.Helper()
	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("word")}).FirstErr())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
