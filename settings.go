// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/processor"
)

// settings hold the values of the flags of [Main].
type settings struct {
	Config
	brokers   string
	tls       clientconfig.TLS
	httpTLS   clientconfig.TLS
	tokens    clientconfig.Tokens
	logLevel  string
	logFormat string
	describe  describeFlag
	version   bool
	end       endFlags
	files     fileFlags
	trial     trialFlags
	given     flagValues
}

// flags defines the flags, with the current values of s as their defaults.
func (s *settings) flags() *flag.FlagSet {
	f, e := flag.NewFlagSet("", flag.ContinueOnError), &s.Engine
	f.StringVar(&s.brokers, "brokers", strings.Join(s.Brokers, ","), "`host:port,...` of a Kafka cluster (default the bundled broker, in this process)")
	f.StringVar(&s.Data, "data", cmp.Or(s.Data, "millrace-data"), "`directory` for the bundled broker's logs and the state stores")
	f.StringVar(&s.Listen, "listen", cmp.Or(s.Listen, "127.0.0.1:9092"), "`host:port` on which the bundled broker listens")
	f.StringVar(&s.Metrics, "metrics", s.Metrics, "`host:port` that serves /metrics, /healthz and /readyz (default none)")

	f.BoolVar(&s.Control, "control", s.Control, "enable POST /pause and /resume at the --metrics address, and imports and the replay of dead letters at the --http address")

	s.httpOrFree = s.httpOrFree || s.HTTP == ""
	f.Var(&httpFlag{&s.HTTP, &s.httpOrFree}, "http", "`host:port` of the console, the JSON API and queries; empty for none (default "+defaultHTTP+", or a free port)")
	f.Var((*secret)(&e.Queries.Token), "http-token", "bearer `token` that requests to --http must carry; safer in the environment")
	f.StringVar(&s.httpTLS.Cert, "http-cert", "", "`file` with the TLS certificate (PEM) for --http")
	f.StringVar(&s.httpTLS.Key, "http-key", "", "`file` with the private key (PEM) for --http-cert")
	f.StringVar(&s.httpTLS.CA, "http-ca", "", "`file` with CA certificates (PEM); --http then requires a client certificate signed by one of them")

	f.BoolVar(&s.tls.On, "tls", false, "connect to the brokers with TLS; implied by --ca, --cert, --key and --insecure")
	f.StringVar(&s.tls.CA, "ca", "", "`file` with the CA certificates (PEM) that verify the brokers (default the system's)")
	f.StringVar(&s.tls.Cert, "cert", "", "`file` with the client certificate (PEM)")
	f.StringVar(&s.tls.Key, "key", "", "`file` with the client's private key (PEM)")
	f.BoolVar(&s.tls.Insecure, "insecure", false, "do not verify the brokers' certificates")
	f.StringVar(&e.SASL.Mechanism, "sasl-mechanism", e.SASL.Mechanism, "SASL `mechanism`: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default PLAIN if --user is set)")
	f.StringVar(&e.SASL.User, "user", e.SASL.User, "SASL user `name`")
	f.Var((*secret)(&e.SASL.Password), "password", "SASL `password`, or OAUTHBEARER token; safer in the environment")
	f.StringVar(&s.tokens.File, "token-file", "", "`file` with the OAUTHBEARER token, read again for each login")
	f.StringVar(&s.tokens.URL, "token-url", "", "token `URL` of an OAuth provider; --user is the client id and --password the secret")
	f.StringVar(&s.tokens.Scope, "token-scope", "", "OAuth `scopes` to request at --token-url")
	f.StringVar(&s.tokens.Extensions, "token-extensions", "", "SASL extensions `name=value,...` for OAUTHBEARER, such as logicalCluster=lkc-1")

	f.Var((*count)(&e.Workers), "workers", "`number` of goroutines that run tasks (default one per CPU, fewer under a light load)")
	f.Var((*size)(&e.MemoryLimit), "memory-limit", "`size` of the memory for state and buffered records, such as 2G (default 512M)")
	f.Var((*guaranteeFlag)(&e.Guarantee), "guarantee", "processing guarantee: `exactly-once` or at-least-once (default exactly-once)")
	f.Var((*span)(&e.CommitInterval), "commit-interval", "`time` between commits (default 200ms, or 1s on a backlog or while only state changes; with at-least-once 30s, or 1s on the bundled broker)")
	f.Var((*span)(&e.MaxTaskIdle), "max-task-idle", "`time` to wait for an empty input, in order to process several inputs in timestamp order (default 0s)")
	f.Var((*span)(&e.SourceIdleness), "source-idleness", "`time` without new records after which the wall clock advances event time and closes windows (default never)")
	f.Var((*span)(&e.MaxAhead), "max-ahead", "reject records whose timestamp is more than this `time` ahead of the wall clock (default no limit)")
	f.BoolVar(&e.SkipDeletedInput, "skip-deleted-input", e.SkipDeletedInput, "continue if input was deleted before it was read; the results then lack those records")
	f.BoolVar(&e.Paused, "paused", e.Paused, "start without processing records, for example to import rows first")
	f.BoolVar(&e.WriteExpiredResults, "write-expired-results", e.WriteExpiredResults, "write results that are older than their topic's retention, although the cluster may delete them at once")
	f.Var((*span)(&e.SessionTimeout), "session-timeout", "`time` after which the tasks of an unresponsive instance are reassigned (default 45s)")
	f.StringVar(&e.InstanceID, "instance-id", e.InstanceID, "static group member `id` of this instance (default one kept in the data directory)")
	f.BoolVar(&e.StayOnClose, "stay-on-close", e.StayOnClose, "stay in the group on exit, so that the tasks wait for a quick restart")

	f.Var((*count)(&e.Standbys), "standbys", "`number` of standby replicas of each stateful task, for fast failover (default 0)")
	f.StringVar(&e.Rack, "rack", e.Rack, "`name` of this instance's rack or zone; standby replicas are placed in other racks")
	f.Var((*names)(&e.TakeOverWithout), "take-over-without", "comma-separated internal `topics` to ignore when taking over a Kafka Streams application")

	s.end.define(f, e.End)
	s.files.define(f)
	s.trial.define(f)

	f.StringVar(&s.logLevel, "log-level", "", "`level` of the log: debug, info, warn or error (default info)")
	f.StringVar(&s.logFormat, "log-format", "", "`format` of the log: text or json")
	f.Var(&s.describe, "describe", "print the topology as `text`, mermaid, dot or json (--describe=dot) and exit")
	f.BoolVar(&s.version, "version", false, "print the version and exit")
	return f
}

// defaultHTTP is the default of --http. If its port is in use, a free port is taken.
const defaultHTTP = "127.0.0.1:8092"

// An httpFlag is the value of --http. Setting it, even to "", turns off the fallback to a free port.
type httpFlag struct {
	addr   *string
	orFree *bool
}

func (f *httpFlag) String() string {
	if f.addr == nil {
		return ""
	}
	return *f.addr
}

func (f *httpFlag) Set(addr string) error {
	*f.addr, *f.orFree = addr, false
	return nil
}

// A guaranteeFlag is the value of --guarantee.
type guaranteeFlag processor.Guarantee

func (f *guaranteeFlag) String() string { return processor.Guarantee(*f).String() }

func (f *guaranteeFlag) Set(name string) error {
	for _, g := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} {
		if name == g.String() {
			*f = guaranteeFlag(g)
			return nil
		}
	}
	return fmt.Errorf("%q is neither exactly-once nor at-least-once", name)
}

// finish derives the settings that depend on several flags, and validates them.
func (s *settings) finish() error {
	s.Brokers = clientconfig.Addresses(s.brokers)
	s.Engine.End = nil // s.end has it
	if s.httpOrFree {
		s.HTTP = defaultHTTP
	}
	encrypted, err := s.tls.Config()
	if err != nil {
		return err
	}
	if encrypted != nil {
		s.Engine.TLS = encrypted
	}
	s.httpTLS.Of = "http-"
	if encrypted, err = s.httpTLS.Config(); err != nil {
		return err
	}
	if encrypted != nil && encrypted.Certificates == nil {
		return errors.New("--http-ca needs --http-cert and --http-key")
	}
	if encrypted != nil {
		s.HTTPTLS, s.Engine.Queries.TLS = clientconfig.ServerOf(encrypted), encrypted
		if encrypted.RootCAs == nil { // without a CA, all instances must use the same certificate
			if encrypted.RootCAs, err = clientconfig.Trusted(s.httpTLS.Cert); err != nil {
				return err
			}
		}
	}
	login, err := s.tokens.Complete(clientconfig.SASL(s.Engine.SASL), s.tls.CA)
	if err != nil {
		return err
	}
	s.Engine.SASL = processor.SASL(login)
	if len(s.Brokers) == 0 && (s.Engine.TLS != nil || s.Engine.SASL.Mechanism != "") {
		return errors.New("TLS and SASL need a cluster: set --brokers host:port")
	}
	if s.Control && s.Metrics == "" && s.HTTP == "" {
		return errors.New("--control needs --metrics or --http")
	}
	return s.startLog()
}

// startLog installs the logger that --log-level and --log-format ask for as the default logger.
func (s *settings) startLog() error {
	if s.logLevel == "" && s.logFormat == "" {
		return nil
	}
	var level slog.Level
	if s.logLevel != "" {
		if err := level.UnmarshalText([]byte(s.logLevel)); err != nil {
			return fmt.Errorf("--log-level %s: want debug, info, warn or error", s.logLevel)
		}
	}
	var handler slog.Handler
	options := &slog.HandlerOptions{Level: level}
	switch s.logFormat {
	case "", "text":
		handler = slog.NewTextHandler(os.Stderr, options)
	case "json":
		handler = slog.NewJSONHandler(os.Stderr, options)
	default:
		return fmt.Errorf("--log-format %s: want text or json", s.logFormat)
	}
	s.Engine.Logger = slog.New(handler)
	slog.SetDefault(s.Engine.Logger)
	return nil
}

// secret is a string flag whose value the help never shows.
type secret string

func (s *secret) String() string { return "" }

func (s *secret) Set(text string) error {
	*s = secret(text)
	return nil
}

// names is a comma-separated list as a flag.
type names []string

func (n *names) String() string { return strings.Join(*n, ",") }

func (n *names) Set(text string) error {
	*n = strings.Fields(strings.ReplaceAll(text, ",", " "))
	return nil
}

// count is a non-negative integer as a flag.
type count int

func (c *count) String() string { return strconv.Itoa(int(*c)) }

func (c *count) Set(text string) error {
	n, err := strconv.ParseInt(text, 0, strconv.IntSize)
	if err != nil || n < 0 {
		return fmt.Errorf("%q is not a non-negative integer", text)
	}
	*c = count(n)
	return nil
}

// span is a non-negative duration as a flag, such as 30s or 1h30m.
type span time.Duration

func (s *span) String() string { return time.Duration(*s).String() }

func (s *span) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return fmt.Errorf("%q is not a duration such as 30s", text)
	}
	*s = span(d)
	return nil
}

// defaults matches the default that a help text states.
var defaults = regexp.MustCompile(` \(default [^)]*\)`)

// flagValues maps flag names to the texts given on the command line, in their order, or else in the environment.
type flagValues map[string][]string

// withoutEnv lists the flags that have no environment variable.
var withoutEnv = map[string]bool{"describe": true, "version": true}

// recordFlags defines the flags of s in fs, except names that the program has defined itself. The returned map holds
// the values of the environment variables. Parsing fs later adds the values from the command line to that map.
func (s *settings) recordFlags(fs *flag.FlagSet, env func(string) string) (flagValues, error) {
	values := flagValues{}
	var errs []error
	s.flags().VisitAll(func(f *flag.Flag) {
		usage := f.Usage
		if !withoutEnv[f.Name] {
			name := "MILLRACE_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
			usage += "; $" + name
			if text := env(name); text != "" {
				if err := f.Value.Set(text); err != nil {
					errs = append(errs, fmt.Errorf("$%s=%s: %w", name, text, err))
				}
				values[f.Name] = []string{text}
			}
		}
		if fs.Lookup(f.Name) == nil {
			fs.Var(&recordedFlag{Value: f.Value, name: f.Name, values: values}, f.Name, usage)
			if slices.Contains([]string{"0", "0s", "false"}, f.DefValue) { // the help text states the real default
				fs.Lookup(f.Name).DefValue = ""
			} else if f.DefValue != "" { // the program has set a default, which replaces the one in the help text
				fs.Lookup(f.Name).Usage = defaults.ReplaceAllString(usage, "")
			}
		}
	})
	return values, errors.Join(errs...)
}

// applyFlags sets the fields of s to the recorded values.
func (s *settings) applyFlags(values flagValues) error {
	f := s.flags()
	for name, texts := range values {
		for _, text := range texts {
			if err := f.Set(name, text); err != nil {
				return fmt.Errorf("--%s %s: %w", name, text, err)
			}
		}
	}
	s.given = values
	return s.finish()
}

// A recordedFlag records the text of a flag when it is set.
type recordedFlag struct {
	flag.Value
	name   string
	values flagValues
	texts  []string // from the command line
}

func (f *recordedFlag) Set(text string) error {
	err := f.Value.Set(text)
	if err == nil {
		f.texts = append(f.texts, text)
		f.values[f.name] = f.texts
	}
	return err
}

// String implements flag.Value. Package flag also calls it on the zero value.
func (f *recordedFlag) String() string {
	if f.Value == nil {
		return ""
	}
	return f.Value.String()
}

// IsBoolFlag reports whether the flag can be given without a value.
func (f *recordedFlag) IsBoolFlag() bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}
