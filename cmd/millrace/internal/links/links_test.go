// SPDX-License-Identifier: Apache-2.0

package links_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/links"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, cfg broker.Config) *broker.Broker {
	t.Helper()
	cfg.Logger = slog.New(slog.DiscardHandler)
	b, err := broker.Open(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { must(t, b.Close()) })
	return b
}

func parse(args ...string) (m broker.Mirror, err error) {
	var source links.Source
	f := pflag.NewFlagSet("broker", pflag.ContinueOnError)
	source.Register(f)
	if err := f.Parse(args); err != nil {
		return m, err
	}
	err = source.Apply(&m, f)
	return m, err
}

// run returns the words that "millrace mirrors" prints, or its error.
func run(t *testing.T, b *broker.Broker, args string) string {
	var out strings.Builder
	cmd := links.New(&cli.Flags{Dial: b.Dial})
	cmd.SetArgs(strings.Fields("--brokers " + b.Addr() + " --timeout 3m " + args))
	cmd.SetOut(&out)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		return err.Error()
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

// The user of the source has the rights that the guide names, and no others.
func TestTopicsOfASecuredSourceAreListedAndPromoted(t *testing.T) {
	ca, ctx := securetest.NewCA(t), t.Context()
	east := open(t, broker.Config{
		FirstUsers: map[string]string{"mirror": "hush"},
		Listeners:  []broker.Listener{{Addr: "127.0.0.1:0", TLS: &broker.TLS{Cert: ca.Issue(t, "localhost").StoreFile}, SASL: &broker.SASL{}}},
	})
	there, err := kgo.NewClient(kgo.SeedBrokers(east.Addr()), kgo.Dialer(east.Dial))
	must(t, err)
	defer there.Close()
	allow := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral)
	}
	securetest.CreateACLs(t, kadm.NewClient(there),
		allow().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs), allow().Groups("*").Operations(kadm.OpDescribe))
	_, err = kadm.NewClient(there).CreateTopics(ctx, 1, 1, nil, "orders", "payments", "other")
	must(t, err)
	must(t, there.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())

	password := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte("hush\n"), 0o600))
	m, err := parse("--mirror-from", east.Addr(), "--mirror-topics", "orders|payments", "--mirror-ca", ca.File,
		"--mirror-sasl-mechanism", "scram-sha-512", "--mirror-user", "mirror", "--mirror-password-file", password)
	must(t, err)
	west := open(t, broker.Config{Mirror: m})
	for end := time.Now().Add(3 * time.Minute); !strings.Contains(run(t, west, "list --partitions"), "orders 0 following 1 1 "); {
		if <-time.After(50 * time.Millisecond); time.Now().After(end) {
			t.Fatal(run(t, west, "list"))
		}
	}
	check := func(steps ...[2]string) {
		t.Helper()
		for _, step := range steps {
			if got := run(t, west, step[0]); !strings.Contains(got, step[1]) {
				t.Errorf("mirrors %s: %s; want %s", step[0], got, step[1])
			}
		}
	}
	check([][2]string{
		{"list orders", "TOPIC STATE PARTITIONS LAG LAST CONTACT PROBLEM orders following 1 0 "},
		{"promote", "name topics or give --all"},
		{"promote orders other", `"other" is not a mirror topic`},
		{"stop orders", "stopped: orders"},
		{"list --json", `"state": "stopped"`},
		{"resume --all", "following: orders, payments"},
		{"promote orders", "promoted: orders"},
	}...)
	must(t, east.Close())
	check([][2]string{
		{"promote --all --timeout 2s", "--force completes it without the source"},
		{"promote --all --force", "promoted: payments"},
		{"list --json", "[]"},
	}...)
}

func TestMistakesInTheFlagsOfTheSourceAreNamed(t *testing.T) {
	t.Setenv("MILLRACE_PASSWORD", "of this cluster")
	t.Setenv("MILLRACE_MIRROR_PASSWORD", "")
	const from = "--mirror-from 127.0.0.1:1 "
	for args, want := range map[string]string{
		"--mirror-topics a":                     "--mirror-topics needs an address in --mirror-from",
		from + "--mirror-user ann":              "$MILLRACE_MIRROR_PASSWORD",
		from + "--mirror-cert c.pem":            "--mirror-cert and --mirror-key go together",
		from + "--mirror-token-scope a":         "--mirror-token-scope needs --mirror-token-url",
		from + "--mirror-password-file missing": "--mirror-password-file: open missing",
		from + "--mirror-topics (":              "the mirror's topics: error parsing regexp",
		from + "--mirror-interval -1s":          "negative",
	} {
		m, err := parse(strings.Fields(args)...)
		if err == nil {
			_, err = broker.Open(t.Context(), broker.Config{Mirror: m})
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %s", args, err, want)
		}
	}
}
