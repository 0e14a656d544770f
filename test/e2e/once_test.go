// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The README's first program is killed again and again, as it reads a line or after it has counted it: each word counts once, however
// the program is started and on either broker.
func TestTheFirstProgramCountsOnceThroughKills(t *testing.T) {
	t.Parallel()
	program := testkit.Build(t, starts)
	for _, way := range []string{"Main", "Run", "Start"} {
		t.Run(way+"/bundled", func(t *testing.T) {
			addr := testkit.FreeAddr(t)
			countThroughKills(t, way, addr, program, "--data", t.TempDir(), "--listen", addr)
		})
		t.Run(way+"/kafka", func(t *testing.T) {
			addr := kafkatest.Shared(t).Addr
			createTopics(t, addr, way+".lines", way+".word-counts")
			countThroughKills(t, way, addr, program, "--data", t.TempDir(), "--brokers", addr)
		})
	}
}

func createTopics(t *testing.T, addr string, names ...string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	check(t, err)
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 4, 1, nil, names...)
	check(t, err)
	check(t, created.Error())
}

func countThroughKills(t *testing.T, way, addr, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(way+".word-counts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	check(t, err)
	defer client.Close()
	got := map[string][]uint64{}
	const kills = 5
	for n := range kills {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "START="+way, "NAME="+way)
		begin(t, cmd)
		check(t, client.ProduceSync(ctx, &kgo.Record{Topic: way + ".lines", Value: []byte("to be")}).FirstErr())
		seen := func() bool { return len(got["to"]) > n && len(got["be"]) > n }
		for n%2 == 0 && !seen() { // the others die with the line in hand
			fetches := client.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("counted %v", got)
			}
			for r := range fetches.RecordsAll() {
				got[string(r.Key)] = append(got[string(r.Key)], binary.BigEndian.Uint64(r.Value))
			}
		}
		if n == kills-1 { // results and offsets are committed together, so no later start would count a line again
			testkit.Until(t, "all lines are committed", func() bool { return offsetSum(ctx, client, way, way+".lines") == kills })
		}
		kill(t, cmd)
	}
	counts := []uint64{1, 2, 3, 4, 5}
	if diff := cmp.Diff(map[string][]uint64{"to": counts, "be": counts}, got); diff != "" {
		t.Errorf("counts (-want +got):\n%s", diff)
	}
}

// offsetSum adds up the committed offsets of a group in a topic.
func offsetSum(ctx context.Context, client *kgo.Client, group, topic string) (sum int64) {
	offsets, _ := kadm.NewClient(client).FetchOffsets(ctx, group) // none after an error
	for _, o := range offsets[topic] {
		sum += o.At
	}
	return sum
}

func copying(app string) *processor.Topology {
	top := processor.NewTopology(app)
	kstream.From(top, topic.Of[string, string](app+".in")).To(topic.Of[string, string](app + ".out"))
	return top
}

// A single node with Apache Kafka's defaults cannot create the transaction log.
func TestAClusterWithoutTransactionsIsRejectedAtTheStart(t *testing.T) {
	t.Parallel()
	kafka := kafkatest.Start(t, "transaction.state.log.replication.factor=3", "transaction.state.log.min.isr=2")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	cfg := millrace.Config{Brokers: []string{kafka.Addr}, Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
	err := millrace.Run(ctx, copying("single"), cfg)
	for _, want := range []string{"transaction.state.log.replication.factor=3", "--guarantee at-least-once"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Run = %v, want an error that names %s", err, want)
		}
	}
}
