// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit/securetest"
	"github.com/millrace/millrace/mirror"
)

func execute(ctx context.Context, args ...string) (string, error) {
	var out bytes.Buffer
	cmd := New(new(cli.Flags))
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

func file(t *testing.T, contents string) string {
	name := filepath.Join(t.TempDir(), "file")
	must(0, os.WriteFile(name, []byte(contents), 0o600))(t)
	return name
}

const pair = "clusters=west,east\nwest.bootstrap.servers=localhost:1\neast.bootstrap.servers=localhost:2\nwest->east.enabled=true\n"

func TestAFlowsPropertyWinsOverTheGeneralOneAndAFlagOverBoth(t *testing.T) {
	name := file(t, pair+`east->west.enabled: TRUE
topics = a{1,2}, b\\..*
west->east.topics = orders
groups.exclude =
east.exactly.once.source.support = enabled
emit.heartbeats.enabled = false
west->east.emit.checkpoints.interval.seconds = 7
tasks.max = 3
`)
	west, east := mirror.Cluster{Alias: "west", Brokers: "localhost:1"}, mirror.Cluster{Alias: "east", Brokers: "localhost:2"}
	want := []mirror.Flow{
		{Source: east, Target: west, Topics: []string{"a{1,2}", `b\..*`}, ExcludeGroups: []string{}, HeartbeatInterval: mirror.Off},
		{Source: west, Target: east, Topics: []string{"orders"}, ExcludeGroups: []string{}, HeartbeatInterval: mirror.Off, CheckpointInterval: 7 * time.Second, Transactions: mirror.Always},
	}
	got, ignored, err := (&flags{shared: new(cli.Flags)}).flows([]string{name})
	if diff := cmp.Diff(want, got, cmpopts.IgnoreTypes([]kgo.Opt{})); diff != "" || err != nil || fmt.Sprint(ignored) != "[tasks.max]" {
		t.Errorf("ignored %v, error %v, flows (-want +got):\n%s", ignored, err, diff)
	}
	want[1].Topics, want[1].IdentityNames = []string{"x", "y"}, true
	got, _, err = (&flags{shared: new(cli.Flags), from: "west", to: "east", topics: []string{"x,y"}, identity: true}).flows([]string{name})
	if diff := cmp.Diff(want[1:], got, cmpopts.IgnoreTypes([]kgo.Opt{})); diff != "" || err != nil {
		t.Errorf("with flags: error %v, flows (-want +got):\n%s", err, diff)
	}
}

func TestMistakesAreNamedAndSecretsAreNot(t *testing.T) {
	const sasl = "west.security.protocol=SASL_PLAINTEXT\n"
	for want, args := range map[string][]string{
		"name the clusters":        {},
		"must be set together":     {"--from", "west=localhost:1"},
		"want alias=host:port":     {"--from", "localhost:1", "--to", "east=localhost:2"},
		"two different aliases":    {"--from", "west=localhost:1", "--to", "west=localhost:2"},
		"bootstrap.servers of":     {"--from", "west=", "--to", "east=localhost:2"},
		"error parsing regexp":     {file(t, pair), "--topics", "*"},
		"no such file":             {filepath.Join(t.TempDir(), "missing")},
		"no flow is enabled":       {file(t, pair+"west->east.enabled=false")},
		"lacks one of its aliases": {file(t, pair+"west->eats.enabled=true")},
		`not "yes"`:                {file(t, pair+"sync.group.offsets.enabled=yes")},
		"want a whole number":      {file(t, pair+"replication.factor=99999")},
		`not "com.example.Policy"`: {file(t, pair+"replication.policy.class=com.example.Policy")},
		"is not supported":         {file(t, pair+"west->east.transforms=mask")},
		`not "GSSAPI"`:             {file(t, pair+sasl+"west.sasl.mechanism=GSSAPI")},
		`SASL extension "pool_id"`: {file(t, pair+sasl+"west.sasl.mechanism=OAUTHBEARER\nwest.sasl.oauthbearer.token.endpoint.url=file:"+file(t, "hunter2")+
			"\nwest.sasl.jaas.config=M required extension_pool_id='p';")},
		"want username":          {file(t, pair+sasl+`west.sasl.jaas.config=M required password="hunter2";`)},
		"${env:NOT_SET} is not":  {file(t, pair+sasl+`west.sasl.jaas.config=M required username="${env:NOT_SET}" password="hunter2";`)},
		"is a backslash missing": {file(t, pair+"MIIhunter2+x==")},
		"JKS is not supported":   {file(t, pair+"security.protocol=SSL\nssl.truststore.location="+file(t, "\xfe\xed\xfe\xed"))},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // a mirror that starts ends at once
		out, err := execute(ctx, append([]string{}, args...)...)
		if said := fmt.Sprint(out, err); cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(said, want) || strings.Contains(said, "hunter2") {
			t.Errorf("mirror %v said %q, want a usage error with %q", args, said, want)
		}
	}
}

func FuzzProperties(f *testing.F) {
	f.Add("west.sasl.jaas.config", `M required username='a\'b' password=c;`)
	f.Add("topics", "a{1,2},,b")
	f.Fuzz(func(t *testing.T, name, value string) {
		if strings.Contains(name, "location") || strings.Contains(name, "oauthbearer") || strings.Contains(value, "${") {
			t.Skip("it would read files or the environment")
		}
		p := properties{
			"clusters": "west,east", "bootstrap.servers": "localhost:1", "west->east.enabled": "true",
			"security.protocol": "SASL_SSL", "sasl.jaas.config": "M required username=a password=b;",
		}
		p[name] = value
		if flows, _, err := p.flows(nil); err == nil && len(flows) == 0 {
			t.Error("no flow and no error")
		}
	})
}

// openSecured starts a broker with the listeners and ACLs of a site. Its administrator is returned.
func openSecured(t *testing.T, secured *securetest.Site) (addrs map[string]string, _ *kgo.Client) {
	cfg := broker.Config{Logger: slog.New(slog.DiscardHandler)}
	must(0, cfg.Set("listeners", "SSL://localhost:0,SASL_PLAINTEXT://localhost:0,SASL_SSL://localhost:0"))(t)
	for _, line := range secured.Props() {
		name, value, _ := cli.CutProperty(line)
		_ = cfg.Set(name, cli.Unescape(value)) // some are only Apache Kafka's
	}
	b := must(broker.Open(t.Context(), cfg))(t)
	t.Cleanup(func() { b.Close() })
	addrs = map[string]string{}
	for _, e := range b.Endpoints() {
		addrs[e.Name] = e.Addr
	}
	client := must(kgo.NewClient(kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial), kgo.MetadataMinAge(50*time.Millisecond)))(t)
	t.Cleanup(client.Close)
	secured.AddUsers(t, kadm.NewClient(client))
	return addrs, client
}

func TestTheGuidesFileMirrorsBetweenSecuredClustersWithTheGuidesRights(t *testing.T) {
	secured := securetest.NewSite(t, "mirror")
	westAt, west := openSecured(t, secured)
	eastAt, east := openSecured(t, secured)
	allow := func(how kadm.ACLPattern, ops ...kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:mirror").ResourcePatternType(how).Operations(ops...)
	}
	const literal, prefixed = kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed
	securetest.CreateACLs(t, kadm.NewClient(west),
		allow(literal, kadm.OpRead, kadm.OpDescribeConfigs).Topics("orders", "heartbeats"), allow(literal, kadm.OpDescribe).Groups("*").Clusters(),
		allow(literal, kadm.OpCreate, kadm.OpWrite).Topics("heartbeats", "mm2-offset-syncs.east.internal"))
	securetest.CreateACLs(t, kadm.NewClient(east),
		allow(prefixed, kadm.OpCreate, kadm.OpWrite, kadm.OpRead, kadm.OpAlter, kadm.OpAlterConfigs).Topics("west.", "mm2-positions.west."),
		allow(literal, kadm.OpCreate, kadm.OpWrite).Topics("heartbeats"), allow(literal, kadm.OpWrite).TransactionalIDs("millrace-mirror-west->east"),
		allow(literal, kadm.OpRead).Groups("billing"), allow(literal, kadm.OpAlter).Clusters())
	must(kadm.NewClient(west).CreateTopic(t.Context(), 3, 1, nil, "orders"))(t)
	sent := must(west.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("a")}).First())(t)
	(&site{t: t, admin: kadm.NewClient(west)}).commit("billing", "orders", int(sent.Partition), 1)

	guide := string(must(os.ReadFile("../../../../docs/guide/mirror.md"))(t))
	props := regexp.MustCompile("(?s)```properties\n(.*?)```").FindStringSubmatch(guide)[1]
	props = strings.NewReplacer("west.example.com:9093", westAt["SASL_SSL"], "west-ca.pem", secured.CA.File, "localhost:9092", eastAt["SSL"]).Replace(props)
	t.Setenv("WEST_PASSWORD", securetest.Password("mirror"))
	cert := secured.CA.Issue(t, "mirror")
	oneLine := strings.ReplaceAll(string(must(os.ReadFile(secured.CA.File))(t)), "\n", " \\\n")
	name := file(t, props+"east.security.protocol=SSL\nemit.checkpoints.interval.seconds=1\neast.ssl.keystore.password=secret\n"+
		"east.ssl.keystore.location="+file(t, pkcs12Of(t, cert.TLS))+"\neast.ssl.truststore.certificates="+oneLine+"\n")

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if log, err := execute(ctx, name); err != nil || t.Failed() || strings.Contains(log, "AUTHORIZATION") || strings.Contains(log, "no meaning") {
			t.Errorf("mirror: %v\n%s", err, log)
		}
	})
	(&site{t: t, admin: kadm.NewClient(east)}).awaitOffset("billing", "west.orders", int(sent.Partition), 1)
	shown := regexp.MustCompile("(?s)\\$ millrace mirror status.*?\n(.*?)```").FindStringSubmatch(guide)[1]
	varying := regexp.MustCompile(`commit \S+ ago by \S+ heartbeat \S+ old`)
	for _, login := range [][]string{
		nil,
		{"--set", "east.ssl.keystore.location=" + cert.StoreFile, "--set", "east.ssl.endpoint.identification.algorithm="},
		{"--set", "west.sasl.mechanism=OAUTHBEARER", "--set", "west.sasl.oauthbearer.token.endpoint.url=file:" + file(t, secured.Provider.Token("mirror"))},
	} {
		await(t, "status (-guide +got)", func() string {
			got := must(execute(t.Context(), append([]string{"status", name}, login...)...))(t)
			return cmp.Diff(varying.ReplaceAllString(shown, ""), varying.ReplaceAllString(got, ""))
		})
	}
	if _, err := execute(t.Context(), name, "--set", `west.sasl.jaas.config=M required username="mirror" password="wrong";`); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("mirror with a wrong password = %v, want a refusal", err)
	}
	_, err := execute(t.Context(), "status", name, "--set", "east.ssl.truststore.location="+securetest.NewCA(t).File, "--set", "east.ssl.endpoint.identification.algorithm=")
	if err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("status with another authority and no check of the name = %v, want a refusal", err)
	}
}

func pkcs12Of(t *testing.T, c tls.Certificate) string {
	return string(must(pkcs12.Modern.Encode(c.PrivateKey, must(x509.ParseCertificate(c.Certificate[0]))(t), nil, "secret"))(t))
}
