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

// settings are what the flags of a program can say.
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
}

// flags defines the flags. Their defaults are what s says already.
func (s *settings) flags() *flag.FlagSet {
	f, e := flag.NewFlagSet("", flag.ContinueOnError), &s.Engine
	f.StringVar(&s.brokers, "brokers", strings.Join(s.Brokers, ","), "addresses `host:port,...` of a Kafka cluster; without it the bundled broker runs in this process")
	f.StringVar(&s.Data, "data", cmp.Or(s.Data, "millrace-data"), "`folder` of the bundled broker's logs and of the stores")
	f.StringVar(&s.Listen, "listen", cmp.Or(s.Listen, "127.0.0.1:9092"), "`host:port` at which the bundled broker listens")
	f.StringVar(&s.Metrics, "metrics", s.Metrics, "`host:port` of /metrics, /healthz and /readyz (default none)")

	f.BoolVar(&s.Control, "control", s.Control, "take POST /pause and /resume at the address of --metrics, and replay dead letters at that of --http")

	s.httpOrFree = s.httpOrFree || s.HTTP == ""
	f.Var(&httpFlag{&s.HTTP, &s.httpOrFree}, "http", "`host:port` of the console, the JSON API and the other instances' questions, none if it is empty (default "+defaultHTTP+", or a free port)")
	f.Var((*secret)(&e.Queries.Token), "http-token", "what has to be sent with a question to --http; better in the environment")
	f.StringVar(&s.httpTLS.Cert, "http-cert", "", "`file` of the certificate (PEM) that encrypts --http")
	f.StringVar(&s.httpTLS.Key, "http-key", "", "`file` of its private key (PEM)")
	f.StringVar(&s.httpTLS.CA, "http-ca", "", "`file` of certificates (PEM): only clients with one of theirs are answered at --http")

	f.BoolVar(&s.tls.On, "tls", false, "connect by TLS; implied by the other flags of TLS")
	f.StringVar(&s.tls.CA, "ca", "", "`file` of certificates (PEM) that the brokers' are checked by (default the system's)")
	f.StringVar(&s.tls.Cert, "cert", "", "`file` of the client's certificate (PEM)")
	f.StringVar(&s.tls.Key, "key", "", "`file` of the client's private key (PEM)")
	f.BoolVar(&s.tls.Insecure, "insecure", false, "don't check the brokers' certificates")
	f.StringVar(&e.SASL.Mechanism, "sasl-mechanism", e.SASL.Mechanism, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default PLAIN if there is a user)")
	f.StringVar(&e.SASL.User, "user", e.SASL.User, "user of SASL")
	f.Var((*secret)(&e.SASL.Password), "password", "password, or token of OAUTHBEARER; better in the environment")
	f.StringVar(&s.tokens.File, "token-file", "", "`file` with the token of OAUTHBEARER, read for each login")
	f.StringVar(&s.tokens.URL, "token-url", "", "`URL` at which an OAuth provider gives tokens, for the client id --user and the secret --password")
	f.StringVar(&s.tokens.Scope, "token-scope", "", "`scopes` to ask for at --token-url")
	f.StringVar(&s.tokens.Extensions, "token-extensions", "", "`name=value,...` to send with the token of OAUTHBEARER, such as logicalCluster=lkc-1")

	f.Var((*count)(&e.Workers), "workers", "`number` of goroutines that run tasks (default one for each processor, and fewer under a light load)")
	f.Var((*size)(&e.MemoryLimit), "memory-limit", "`bytes` of state and of records in hand, with K, M or G behind it (default 512M)")
	f.Var((*guaranteeFlag)(&e.Guarantee), "guarantee", "`exactly-once` or at-least-once: how often a record changes state and results when something crashes (default exactly-once)")
	f.Var((*span)(&e.CommitInterval), "commit-interval", "`time` between commits (default 100ms; under at-least-once 30s, or 1s with the bundled broker)")
	f.Var((*span)(&e.MaxTaskIdle), "max-task-idle", "wait this `time` for an input without records, to keep several inputs in the order of time (default 0s)")
	f.Var((*span)(&e.SourceIdleness), "source-idleness", "let windows close without new records, after this `time` without any (default never)")
	f.Var((*span)(&e.MaxAhead), "max-ahead", "refuse records that are dated ahead of the clock by more than this `time` (default take them)")
	f.BoolVar(&e.SkipDeletedInput, "skip-deleted-input", e.SkipDeletedInput, "go on where input was deleted before it was read; the results then lack it")
	f.BoolVar(&e.WriteExpiredResults, "write-expired-results", e.WriteExpiredResults, "write results that are older than their topic's retention, although the cluster may delete them at once")
	f.Var((*span)(&e.SessionTimeout), "session-timeout", "`time` that the tasks wait for an instance that is silent (default 45s)")
	f.StringVar(&e.InstanceID, "instance-id", e.InstanceID, "`name` by which the group knows this instance again (default one kept in the data folder)")
	f.BoolVar(&e.StayOnClose, "stay-on-close", e.StayOnClose, "when this instance ends, let its tasks wait for it: for updates that restart it at once")

	f.Var((*count)(&e.Standbys), "standbys", "`number` of copies of each task's state that other instances keep up to date, to go on at once (default none)")
	f.StringVar(&e.Rack, "rack", e.Rack, "`name` of the place of this instance, such as a zone: copies of its tasks are kept in others")
	f.Var((*names)(&e.TakeOverWithout), "take-over-without", "internal `topics`, with commas between them, that the take-over of a Kafka Streams application does without")

	f.StringVar(&s.logLevel, "log-level", "", "debug, info, warn or error (default info)")
	f.StringVar(&s.logFormat, "log-format", "", "text or json")
	f.Var(&s.describe, "describe", "print the topology as `text`, mermaid, dot or json (--describe=dot), and end")
	f.BoolVar(&s.version, "version", false, "print the version, and end")
	return f
}

// defaultHTTP is where programs listen that say nothing of it, or at a free port if that is taken.
const defaultHTTP = "127.0.0.1:8092"

// An httpFlag is an address that has a default until one is given, which may be none.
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

// A guaranteeFlag is a guarantee as a flag.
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

// finish makes the Config whole: of what needs more than one flag.
func (s *settings) finish() error {
	s.Brokers = clientconfig.Addresses(s.brokers)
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
		if encrypted.RootCAs == nil { // the instances have certificates of one authority, or the same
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
		return errors.New("TLS and SASL are for a cluster: say --brokers host:port")
	}
	if s.Control && s.Metrics == "" && s.HTTP == "" {
		return errors.New("--control is for the addresses of --metrics and --http: say one of them")
	}
	return s.startLog()
}

// startLog makes the logger that the flags ask for, if they do, the program's.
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

// secret is a text that no help shows.
type secret string

func (s *secret) String() string { return "" }

func (s *secret) Set(text string) error {
	*s = secret(text)
	return nil
}

// names are a list with commas as a flag.
type names []string

func (n *names) String() string { return strings.Join(*n, ",") }

func (n *names) Set(text string) error {
	*n = strings.Fields(strings.ReplaceAll(text, ",", " "))
	return nil
}

// count is a number of things as a flag.
type count int

func (c *count) String() string { return strconv.Itoa(int(*c)) }

func (c *count) Set(text string) error {
	n, err := strconv.ParseInt(text, 0, strconv.IntSize)
	if err != nil || n < 0 {
		return fmt.Errorf("%q is not a whole number from 0 on", text)
	}
	*c = count(n)
	return nil
}

// span is a time as a flag: 30s, 5m, 1h30m.
type span time.Duration

func (s *span) String() string { return time.Duration(*s).String() }

func (s *span) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return fmt.Errorf("%q is not a time such as 30s", text)
	}
	*s = span(d)
	return nil
}

// defaults are what a help text says of them.
var defaults = regexp.MustCompile(` \(default [^)]*\)`)

// said holds what flags and environment have said: texts by the name of the flag.
type said map[string]string

// withoutEnv are flags that no variable of the environment stands for.
var withoutEnv = map[string]bool{"describe": true, "version": true}

// hear defines the flags of s in fs, but for names that the program has given to flags of
// its own, and takes what the environment says.
func (s *settings) hear(fs *flag.FlagSet, env func(string) string) (said, error) {
	heard := said{}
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
				heard[f.Name] = text
			}
		}
		if fs.Lookup(f.Name) == nil {
			fs.Var(&heardFlag{f.Value, f.Name, heard}, f.Name, usage)
			if slices.Contains([]string{"0", "0s", "false"}, f.DefValue) { // which the help says better, or not at all
				fs.Lookup(f.Name).DefValue = ""
			} else if f.DefValue != "" { // package flag adds the program's own
				fs.Lookup(f.Name).Usage = defaults.ReplaceAllString(usage, "")
			}
		}
	})
	return heard, errors.Join(errs...)
}

// obey sets s to what was heard.
func (s *settings) obey(heard said) error {
	f := s.flags()
	for name, text := range heard {
		if err := f.Set(name, text); err != nil {
			return fmt.Errorf("--%s %s: %w", name, text, err)
		}
	}
	return s.finish()
}

// heardFlag notes the text of a flag beside its value.
type heardFlag struct {
	flag.Value
	name  string
	heard said
}

func (f *heardFlag) Set(text string) error {
	err := f.Value.Set(text)
	if err == nil {
		f.heard[f.name] = text
	}
	return err
}

// String implements flag.Value, also of the zero heardFlag, which package flag asks.
func (f *heardFlag) String() string {
	if f.Value == nil {
		return ""
	}
	return f.Value.String()
}

// IsBoolFlag tells whether the flag needs no value.
func (f *heardFlag) IsBoolFlag() bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}
