// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"flag"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// listen has s hear args and an environment, beside the flags of a program.
func listen(s *settings, program *flag.FlagSet, args []string, env map[string]string) error {
	program.SetOutput(io.Discard)
	heard, err := s.recordFlags(program, func(name string) string { return env[name] })
	if err != nil {
		return err
	}
	if err := program.Parse(args); err != nil {
		return err
	}
	return s.applyFlags(heard)
}

func TestFlagsWinOverTheEnvironmentAndThatOverTheProgram(t *testing.T) {
	program := flag.NewFlagSet("shop", flag.ContinueOnError)
	level := program.String("log-level", "loud", "of the shop's music")
	s := settings{Config: Config{
		Brokers: []string{"a:1"}, Data: "/shop", Partitions: 3,
		Engine: processor.Config{CommitInterval: time.Second, SourceIdleness: time.Minute, ClientID: "shop"},
	}}
	err := listen(&s, program, []string{"-brokers", "c:3, d:4", "--stay-on-close", "--standbys=1", "--workers=3", "--rack=b", "--max-task-idle=1s", "--take-over-without=x, y", "--log-level=quiet"}, map[string]string{
		"MILLRACE_BROKERS": "b:2", "MILLRACE_COMMIT_INTERVAL": "5s", "MILLRACE_USER": "ann", "MILLRACE_PASSWORD": "secret",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := Config{
		Brokers: []string{"c:3", "d:4"}, Data: "/shop", Listen: "127.0.0.1:9092", Partitions: 3, HTTP: "127.0.0.1:8092", httpOrFree: true,
		Engine: processor.Config{
			TakeOverWithout: []string{"x", "y"},
			CommitInterval:  5 * time.Second, SourceIdleness: time.Minute, ClientID: "shop", StayOnClose: true, Standbys: 1, Workers: 3, Rack: "b", MaxTaskIdle: time.Second,
			SASL: processor.SASL{Mechanism: "PLAIN", User: "ann", Password: "secret"},
		},
	}
	if !reflect.DeepEqual(want, s.Config) {
		t.Errorf("got  %+v\nwant %+v", s.Config, want)
	}
	if *level != "quiet" || s.logLevel != "" {
		t.Errorf("the program's own flag is %q and ours %q", *level, s.logLevel)
	}
}

func TestTheProgramsPasswordStaysAndIsNotShown(t *testing.T) {
	program := flag.NewFlagSet("shop", flag.ContinueOnError)
	s := settings{Config: Config{Brokers: []string{"a:1"}, Engine: processor.Config{SASL: processor.SASL{User: "ann", Password: "pass1234"}}}}
	if err := listen(&s, program, nil, nil); err != nil {
		t.Fatal(err)
	}
	if s.Engine.SASL.Password != "pass1234" {
		t.Errorf("the password is %q", s.Engine.SASL.Password)
	}
	var help strings.Builder
	program.SetOutput(&help)
	program.PrintDefaults()
	if strings.Contains(help.String(), "pass1234") {
		t.Errorf("the help shows it:\n%s", &help)
	}
}

func TestMistakesInSettingsAreNamed(t *testing.T) {
	for _, tt := range []struct {
		args []string
		env  string
		want string
	}{
		{nil, "MILLRACE_COMMIT_INTERVAL=5", `$MILLRACE_COMMIT_INTERVAL=5: "5" is not a duration such as 30s`},
		{nil, "MILLRACE_TLS=yes", "$MILLRACE_TLS=yes: parse error"},
		{[]string{"--user", "ann"}, "", "TLS and SASL need a cluster: set --brokers host:port"},
		{[]string{"--brokers", "a:1", "--cert", "me.pem"}, "", "--cert and --key go together"},
		{[]string{"--brokers", "a:1", "--ca", "/no/such.pem"}, "", "--ca: open /no/such.pem: no such file or directory"},
		{[]string{"--log-level", "loud"}, "", "--log-level loud: want debug, info, warn or error"},
		{[]string{"--log-format", "xml"}, "", "--log-format xml: want text or json"},
		{[]string{"--workers=-1"}, "", `invalid value "-1" for flag -workers: "-1" is not a non-negative integer`},
		{nil, "MILLRACE_STANDBYS=two", `$MILLRACE_STANDBYS=two: "two" is not a non-negative integer`},
		{[]string{"--memory-limit", "much"}, "", `invalid value "much" for flag -memory-limit: "much" is not a size such as 512M`},
	} {
		name, value, _ := strings.Cut(tt.env, "=")
		err := listen(new(settings), flag.NewFlagSet("shop", flag.ContinueOnError), tt.args, map[string]string{name: value})
		if err == nil || err.Error() != tt.want {
			t.Errorf("%v %s:\n got %v\nwant %s", tt.args, tt.env, err, tt.want)
		}
	}
}

func TestTheGuaranteeIsExactlyOnceUnlessAFlagSaysOtherwise(t *testing.T) {
	for args, want := range map[string]processor.Guarantee{
		"":                         processor.ExactlyOnce,
		"--guarantee=exactly-once": processor.ExactlyOnce, "--guarantee=at-least-once": processor.AtLeastOnce,
	} {
		s := settings{Config: Config{Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}}
		if err := listen(&s, flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(args), nil); err != nil {
			t.Fatal(err)
		}
		s.HTTP, s.Data, s.Listen = "", "", ""
		var log strings.Builder
		s.Engine.Logger = slog.New(slog.NewJSONHandler(&log, nil))
		i, err := Start(t.Context(), passing(), s.Config)
		if err != nil {
			t.Fatal(err)
		}
		if err := i.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if line := `"guarantee":"` + want.String(); !strings.Contains(log.String(), line) {
			t.Errorf("%q: the log lacks %s:\n%s", args, line, &log)
		}
	}
}

func TestAnOptionThatRulesOutTransactionsNeedsAtLeastOnce(t *testing.T) {
	cfg := Config{Engine: processor.Config{Logger: slog.New(slog.DiscardHandler), Client: []kgo.Opt{kgo.DisableIdempotentWrite()}}}
	_, err := Start(t.Context(), passing(), cfg)
	for _, want := range []string{"kgo.DisableIdempotentWrite", "--guarantee at-least-once"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start = %v, want an error that names %s", err, want)
		}
	}
	cfg.Engine.Guarantee = processor.AtLeastOnce
	i, err := Start(t.Context(), passing(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := i.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

func passing() *processor.Topology {
	t := processor.NewTopology("passing")
	kstream.From(t, topic.Of[string, string]("in")).To(topic.Of[string, string]("out"))
	return t
}
