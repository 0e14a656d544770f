// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

var quiet = slog.New(slog.DiscardHandler)

// start returns a broker and a function that runs a command. In its line "+" is a space within an argument.
func start(t *testing.T, cfg broker.Config) (*broker.Broker, func(line string) string) {
	cfg.Logger = quiet
	b, err := broker.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b, func(line string) string {
		args := []string{"--brokers", b.Addr()}
		for arg := range strings.FieldsSeq(line) {
			args = append(args, strings.ReplaceAll(arg, "+", " "))
		}
		var out strings.Builder
		cmd := New(&cli.Flags{Dial: b.Dial})
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetOut(&out)
		cmd.SetArgs(args)
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			fmt.Fprintf(&out, "exit %d: %v", cli.ExitCode(err), err)
		}
		return out.String()
	}
}

// expect runs commands, each followed by a part of its output.
func expect(t *testing.T, cfg broker.Config, script ...string) {
	t.Helper()
	_, run := start(t, cfg)
	for step := range slices.Chunk(script, 2) {
		if got := run(step[0]); !strings.Contains(got, step[1]) {
			t.Errorf("acls %s prints\n%s\nwant %q in it", step[0], got, step[1])
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	expect(t, broker.Config{},
		"add --producer --topic t", "exit 2: name a user",
		"add --allow shop --topic t", "exit 2: choose the operations",
		"add --allow shop --operation read", "exit 2: name a resource",
		"add --allow shop --operation eat --topic t", `exit 2: unknown operation "eat"`,
		"add --allow shop --operation write --group g", "exit 2: a Group has no operation Write",
		"add --allow shop --consumer --topic t", "exit 2: --consumer needs",
		"add --allow shop --producer --topic t --group g", `no permissions on Group "g"`,
		"add --allow shop --producer --topic t-*", "use --prefix",
		"add --allow user:shop --producer --topic t", "with a capital",
		"add --allow shop --producer --topic t --host localhost", "want an IP address",
		"remove --allow shop --topic=", "exit 2: --topic is empty",
		"remove --allow shop --application=", "exit 2: --application is empty",
		"explain --as shop --do write+topic", "lacks the name",
		"list", "set authorizer.class.name",
		"explain --as shop --do write+topic+t", "allowed: the cluster has no authorizer")
}

func TestRemoveTakesBackWhatAddHasDone(t *testing.T) {
	const flags = " --allow CN=shop,O=example --deny billing --producer --consumer --topic a,b --group g --prefix --host ::1,10.0.0.0/8"
	expect(t, broker.Config{ACLs: true},
		"add --dry-run"+flags, "would add: deny User:billing",
		"list --json", "[]",
		"add"+flags, `added: allow User:CN=shop,O=example Read on Group "g" (prefix) from ::1`,
		"list --topic a1 --principal billing", "prefixed",
		"remove --dry-run --deny billing", "would remove: deny",
		"remove --allow billing", "exit 1: no ACL matches",
		"remove"+flags, "removed: deny User:billing",
		"list --json", "[]")
}

func TestExplainNamesWhatDecides(t *testing.T) {
	expect(t, broker.Config{ACLs: true, SuperUsers: []string{"User:admin"}, AllowEveryoneIfNoACL: true},
		"explain --as shop --do write+topic+t", `allowed: Topic "t" has no ACLs`,
		"add --allow shop --operation write --topic t", "added",
		"add --allow shop --operation create --cluster", "added",
		"add --deny * --operation all --topic * --host 10.0.0.0/8", "added",
		"explain --as admin --do write+topic+t", "allowed: User:admin is a super user",
		"explain --as system:serviceaccount:shop --do write+topic+t", "no ACL allows User:system:serviceaccount:shop",
		"explain --as billing --do write+topic+t", "denied: no ACL allows User:billing",
		"explain --as shop --do describe+topic+t", "which implies Describe\nnote: for another --host there is deny",
		"explain --as shop --do write+topic+t --host 10.1.2.3", "from 10.0.0.0/8\nnote: this overrides allow User:shop",
		"explain --as shop --do create+topic+new", "allowed: the ACL says allow User:shop Create on Cluster")
	expect(t, broker.Config{Authorizer: func(broker.Access) bool { return true }},
		"explain --as shop --do alter+cluster", "custom authorizer makes the final decision")
}

func TestAnApplicationRunsWithTheRightsOfItsShorthand(t *testing.T) {
	b, run := start(t, broker.Config{Authorizer: func(a broker.Access) bool {
		if !a.AllowedByACLs && a.ResourceType != kmsg.ACLResourceTypeCluster && !strings.HasPrefix(a.Resource, "__") {
			t.Errorf("%s needs %v on %v %s", a.Request.Name(), a.Operation, a.ResourceType, a.Resource)
		}
		return a.AllowedByACLs
	}})
	run("add --allow billing --application words --reads lines --writes counts")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopics(ctx, 1, 1, nil, "lines", "counts"); err != nil {
		t.Fatal(err)
	}
	cl.AddConsumeTopics("counts")
	for _, guarantee := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} { // the second restores
		top := processor.NewTopology("words")
		kstream.From(top, topic.Unkeyed[string]("lines")).
			GroupBy("by-word", func(_ topic.NoKey, word string) string { return word }).Count("n").To(topic.Of[string, int64]("counts"))
		app, err := processor.Start(ctx, top, processor.Config{
			Brokers: b.Bootstrap(), Dial: b.DialAs("User:billing"), Guarantee: guarantee, CommitInterval: 20 * time.Millisecond, Logger: quiet,
		})
		if err != nil {
			t.Fatal(err)
		}
		sent := cl.ProduceSync(ctx, &kgo.Record{Topic: "lines", Value: []byte("a")})
		if err := errors.Join(sent.FirstErr(), cl.PollFetches(ctx).Err(), app.Close(ctx)); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzQuestionsNameAResourceAndOneOfItsOperations(f *testing.F) {
	f.Add("write topic x", "::1")
	f.Add(" DESCRIBE_CONFIGS  cluster", "")
	f.Fuzz(func(t *testing.T, action, host string) {
		q, err := parseAccessQuery("shop", action, host)
		if err == nil && (q.on.Name == "" || !slices.Contains(q.on.Type.Operations(), q.op) || q.Addr.IsValid() != (host != "")) {
			t.Errorf("parseQuestion(%q, %q) = %+v", action, host, q)
		}
	})
}
