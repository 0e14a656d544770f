// SPDX-License-Identifier: Apache-2.0

package partitions_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/admin"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/partitions"
	"github.com/millrace/millrace/cmd/millrace/internal/records"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// A site is a cluster and its operator's shell.
type site struct {
	*brokertest.Cluster
	t *testing.T
}

// inCluster runs a test in a bubble with three brokers.
func inCluster(t *testing.T, test func(t *testing.T, s site), racks ...string) {
	synctest.Test(t, func(t *testing.T) { test(t, site{brokertest.NewCluster(t, racks...), t}) })
}

// Start returns when all brokers know of the new one. That one is open as soon as it has applied its own registration.
func (s site) Start(id int32) {
	s.t.Helper()
	s.Cluster.Start(id)
	synctest.Wait()
}

// runWith runs a command line, and returns its standard output and its standard error.
func (s site) runWith(ctx context.Context, stdin, line string) (out, notes string, err error) {
	f := &cli.Flags{Dial: s.Dial}
	root := &cobra.Command{Use: "millrace", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(partitions.New(f), partitions.NewBrokers(f), admin.NewTopics(f), admin.NewGroups(f), admin.NewTxns(f),
		admin.NewOffsets(f), admin.NewConfigs(f), admin.NewLogDirs(f), records.NewProduce(f), records.NewConsume(f))
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usagef("%v", err) })
	var stdout, stderr bytes.Buffer
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	root.SetArgs(append(strings.Fields(line), "--brokers", brokertest.Seeds))
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	err = root.ExecuteContext(ctx)
	return stdout.String(), stderr.String(), err
}

// must runs a command that succeeds and prints each of wants.
func (s site) must(line string, wants ...string) string {
	s.t.Helper()
	out, notes, err := s.runWith(s.t.Context(), "", line)
	if err != nil || slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(out+notes, want) }) {
		s.t.Fatalf("millrace %s: %v, want %q in\n%s%s", line, err, wants, out, notes)
	}
	return out
}

// fails runs a command that ends with an exit code, and with want in its error.
func (s site) fails(line string, code int, want string) string {
	s.t.Helper()
	out, _, err := s.runWith(s.t.Context(), "", line)
	if cli.ExitCode(err) != code || !strings.Contains(fmt.Sprint(err), want) {
		s.t.Errorf("millrace %s: exit code %d: %v, want %d and %q", line, cli.ExitCode(err), err, code, want)
	}
	return out
}

func decode[T any](s site, line string) (v T) {
	s.t.Helper()
	if out := s.must(line + " --json"); json.Unmarshal([]byte(out), &v) != nil {
		s.t.Fatalf("millrace %s --json prints %s", line, out)
	}
	return v
}

func (s site) list(args string) []replicas.Partition {
	s.t.Helper()
	return decode[[]replicas.Partition](s, "partitions list "+args)
}

func (s site) brokers() []replicas.Broker {
	s.t.Helper()
	return decode[[]replicas.Broker](s, "brokers list")
}

// fill creates a topic, and writes kib records of 1 KiB to each partition, in small batches.
func (s site) fill(topic string, partitions, factor, kib int) {
	s.t.Helper()
	s.must(fmt.Sprintf("topics create %s --partitions %d --replication %d", topic, partitions, factor))
	for p := range partitions {
		line := fmt.Sprintf("produce %s --partition %d --batch-bytes 4096 --compression none", topic, p)
		if _, _, err := s.runWith(s.t.Context(), strings.Repeat(strings.Repeat("x", 1<<10)+"\n", kib), line); err != nil {
			s.t.Fatalf("millrace %s: %v", line, err)
		}
	}
}

func (s site) wantRecords(topic string, want int) {
	s.t.Helper()
	synctest.Wait() // with an old leader epoch, a consumer retries without a pause, and the bubble's clock stands still
	if got := len(s.must("consume --exit --format . " + topic)); got != want {
		s.t.Errorf("%s has %d records, want %d", topic, got, want)
	}
}

// wantOn checks the replicas of a partition, that all are in sync, and that the first leads.
func (s site) wantOn(partition string, want ...int32) {
	s.t.Helper()
	if p := s.list(partition)[0]; !slices.Equal(p.Replicas, want) || len(p.ISR) != len(want) || p.Leader != want[0] || p.Moving() {
		s.t.Errorf("%s is %+v, want it on %v", partition, p, want)
	}
}

// throttled reports whether a topic, or broker 1, has a config of the throttle.
func (s site) throttled(topic string) bool {
	s.t.Helper()
	synctest.Wait() // until all brokers have the latest configs
	return strings.Contains(s.must("configs describe topic "+topic)+s.must("configs describe broker 1"), "throttled")
}

// stop stops a broker, and waits until it is fenced.
func (s site) stop(id int32) {
	s.t.Helper()
	s.Stop(id)
	brokertest.Await(s.t, "the broker is fenced", func() bool {
		return slices.ContainsFunc(s.brokers(), func(b replicas.Broker) bool { return b.ID == id && b.Fenced })
	})
}

// withGroup has a group read a topic, and waits until the internal topics have all their replicas.
func (s site) withGroup(topic string) {
	s.t.Helper()
	synctest.Wait() // as in wantRecords
	s.must("consume --exit --group readers " + topic)
	brokertest.Await(s.t, "internal topics have grown", func() bool {
		return !slices.ContainsFunc(s.list(""), func(p replicas.Partition) bool {
			return strings.HasPrefix(p.Topic, "__") && (len(p.ISR) < 3 || p.Moving())
		})
	})
}
