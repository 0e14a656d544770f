// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/securetest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// rights are ACLs by a name that begins with their operation.
type rights map[string]*kadm.ACLBuilder

// leastRights are those of docs/guide/production.md, for a user that is named after its application.
func leastRights(app, in, out string) rights {
	allow := func(op kadm.ACLOperation, pattern kadm.ACLPattern) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:" + app).AllowHosts("*").Operations(op).ResourcePatternType(pattern)
	}
	const literal, prefixed = kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed
	return rights{
		"READ input":                allow(kadm.OpRead, literal).Topics(in),
		"WRITE output":              allow(kadm.OpWrite, literal).Topics(out),
		"READ group":                allow(kadm.OpRead, literal).Groups(app),
		"CREATE internal":           allow(kadm.OpCreate, prefixed).Topics(app + "-"),
		"READ internal":             allow(kadm.OpRead, prefixed).Topics(app + "-"),
		"WRITE internal":            allow(kadm.OpWrite, prefixed).Topics(app + "-"),
		"DESCRIBE_CONFIGS internal": allow(kadm.OpDescribeConfigs, prefixed).Topics(app + "-"),
		"DESCRIBE_CONFIGS output":   allow(kadm.OpDescribeConfigs, literal).Topics(out),
		"WRITE id":                  allow(kadm.OpWrite, prefixed).TransactionalIDs(app + "/"),
	}
}

// prepare grants rights and makes the topics. A broker that shows the topics has applied the ACLs before them.
func (s *secured) prepare(t *testing.T, in, out string, r rights) {
	t.Helper()
	securetest.CreateACLs(t, s.admin, slices.Collect(maps.Values(r))...)
	created, err := s.admin.CreateTopics(t.Context(), 1, 1, nil, in, out)
	check(t, cmp.Or(err, created.Error()))
	testkit.Until(t, "the topics", func() bool {
		topics, err := s.admin.ListTopics(t.Context())
		return err == nil && topics.Has(in) && topics.Has(out)
	})
}

// A tenant is an application with a user and topics of its own.
type tenant struct {
	app, in, out string
	rights       rights
	cfg          millrace.Config
}

// tenants runs a test for each guarantee that needs a right; for both if it is no right's name.
func (s *secured) tenants(t *testing.T, kind, right string, test func(*testing.T, tenant)) {
	for _, g := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} {
		if g == processor.AtLeastOnce && right == "WRITE id" {
			continue
		}
		app := strings.ToLower(strings.ReplaceAll(fmt.Sprintf("%s %s %s", kind, right, g), " ", "-"))
		t.Run(app, func(t *testing.T) {
			t.Parallel()
			a := tenant{app: app, in: "in-" + app, out: "out-" + app}
			if a.rights = leastRights(app, a.in, a.out); g == processor.AtLeastOnce {
				delete(a.rights, "WRITE id")
			}
			a.cfg = millrace.Config{Brokers: []string{s.addrs["SSL"]}, Engine: processor.Config{
				TLS: s.CA.Client(s.CA.Issue(t, app)), Guarantee: g, CommitInterval: 50 * time.Millisecond,
				Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
			}}
			test(t, a)
		})
	}
}

func (a tenant) topology() *processor.Topology {
	top := processor.NewTopology(a.app)
	kstream.From(top, topic.Of[string, string](a.in)).
		GroupBy("by-word", func(_, word string) string { return word }).
		Count("counts").
		To(topic.Of[string, int64](a.out))
	return top
}

func (a tenant) wantRefusal(t *testing.T, err error, right string) {
	t.Helper()
	operation, resource, _ := strings.Cut(right, " ")
	name := map[string]string{"input": a.in, "output": a.out, "group": "the group", "internal": a.app + "-", "id": "the transactional id"}[resource]
	if text := fmt.Sprint(err); !strings.Contains(text, "may not "+operation) || !strings.Contains(text, name) {
		t.Errorf("the application ends with %v, want an error that names %s and %s", err, operation, name)
	}
}

func (s *secured) leastRightsSuffice(t *testing.T) {
	s.tenants(t, "least", "rights", func(t *testing.T, a tenant) {
		s.prepare(t, a.in, a.out, a.rights)
		count := s.counter(t, a.in, a.out)
		for partitions := range int32(2) { // the second run restores the count, and would create missing topics
			a.cfg.Partitions = partitions
			i, err := millrace.Start(t.Context(), a.topology(), a.cfg)
			check(t, err)
			count()
			check(t, i.Close(t.Context()))
		}
	})
}

func (s *secured) missingRightsAreNamed(t *testing.T) {
	refused := func(t *testing.T, a tenant, right string) {
		s.prepare(t, a.in, a.out, a.rights)
		s.write(t, a.in)
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		err := millrace.Run(ctx, a.topology(), a.cfg)
		a.wantRefusal(t, err, right)
		if text := fmt.Sprint(err); right == "WRITE id" && (!strings.Contains(text, "grant Write") || !strings.Contains(text, "--guarantee at-least-once")) {
			t.Errorf("the application ends with %v, want an error that names the remedy and the alternative", err)
		}
		check(t, ctx.Err())
	}
	for right := range leastRights("", "", "") {
		s.tenants(t, "visible", right, func(t *testing.T, a tenant) {
			a.rights[right].Operations(kadm.OpDescribe)
			refused(t, a, right)
		})
	}
	for right, named := range map[string]string{
		"READ input": "DESCRIBE input", "WRITE output": "DESCRIBE output", "READ group": "READ group", "WRITE id": "WRITE id",
	} {
		s.tenants(t, "hidden", right, func(t *testing.T, a tenant) {
			delete(a.rights, right)
			refused(t, a, named)
		})
	}
}

func (s *secured) tokensFail(t *testing.T) {
	s.tenants(t, "failing", "tokens", func(t *testing.T, a tenant) {
		file := filepath.Join(t.TempDir(), "token")
		put := func(token string) { check(t, os.WriteFile(file, []byte(token), 0o600)) }
		put(s.Provider.Token(a.app))
		login, err := clientconfig.Tokens{File: file}.Complete(clientconfig.SASL{}, "")
		check(t, err)
		log := &testkit.Log{}
		a.cfg.Brokers, a.cfg.Engine.SASL = []string{s.addrs["SASL_SSL"]}, processor.SASL(login)
		a.cfg.Engine.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), nil))
		s.prepare(t, a.in, a.out, a.rights)
		count := s.counter(t, a.in, a.out)
		i, err := millrace.Start(t.Context(), a.topology(), a.cfg)
		check(t, err)
		defer func() {
			if err := i.Close(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("the application ends with %v, want a refused login", err)
			}
		}()
		count()
		put("")
		testkit.Until(t, "the cause in the log", func() bool { return strings.Contains(log.String(), "--token-file") })
		put(s.Provider.Token(a.app))
		count()
		put("refused")
		testkit.Until(t, "the end of the application", func() bool { return i.App.Err() != nil })
	})
}

func (s *secured) revokedRightsAreNamed(t *testing.T) {
	for _, right := range []string{"READ input", "WRITE output", "READ group", "WRITE id"} {
		s.tenants(t, "revoked", right, func(t *testing.T, a tenant) {
			s.prepare(t, a.in, a.out, a.rights)
			i, err := millrace.Start(t.Context(), a.topology(), a.cfg)
			check(t, err)
			defer func() { a.wantRefusal(t, i.Close(t.Context()), right) }()
			s.counter(t, a.in, a.out)()
			_, err = s.admin.DeleteACLs(t.Context(), a.rights[right])
			check(t, err)
			testkit.Until(t, "the end of the application", func() bool {
				s.write(t, a.in)
				return i.App.Err() != nil
			})
		})
	}
}
