// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// TestIntegrationJavaShareConsumersThroughKills expects the same answers of this broker and, with MILLRACE_TIER=long, of Apache Kafka.
func TestIntegrationJavaShareConsumersThroughKills(t *testing.T) {
	java := kafkatest.Java(t, "testdata/ShareWorker.java")
	props := []string{
		"group.share.min.record.lock.duration.ms=1000", "group.share.record.lock.duration.ms=1000",
		"group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500", "share.coordinator.state.topic.num.partitions=1",
	}
	t.Run("Millrace", func(t *testing.T) {
		k := newKilled(t, "os")
		k.known = ""
		t.Setenv("KILLED_PROPERTIES", strings.Join(props, " "))
		k.start("", 0)
		defer k.kill("", 0)
		addr := *k.addr.Load()
		t.Setenv("KILLED_PROPERTIES", strings.Join(props, " ")+" listeners=PLAINTEXT://"+addr)
		workThroughKills(t, addr, java, func() {
			k.kill("", 0)
			k.start("", 0)
		})
	})
	t.Run("Apache Kafka", func(t *testing.T) {
		testkit.OnlyLong(t)
		k := kafkatest.Start(t, props...)
		workThroughKills(t, k.Addr, java, func() {
			k.Kill()
			k.Restart(t)
		})
	})
}

func workThroughKills(t *testing.T, addr string, java func(...string) *exec.Cmd, killBroker func()) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ManualFlushing())
	must(cl, err)
	defer cl.Close()
	adm := kadm.NewClient(cl)
	must(cl.Request(ctx, workersConfig("share.auto.offset.reset", "earliest")))
	must(cl.Request(ctx, workersConfig("errors.deadletterqueue.topic.name", "dlq.jobs")))
	must(adm.CreateTopics(ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "jobs", "dlq.jobs"))
	for _, r := range records("jobs", numbered("job", 6)) {
		cl.Produce(ctx, r, nil)
	}
	must(nil, cl.Flush(ctx))

	a, b := startJavaWorker(ctx, t, java(addr)), startJavaWorker(ctx, t, java(addr))
	a.says("poll", "0#1 1#1 2#1 3#1 4#1 5#1")
	must(cl.Request(ctx, workersConfig("share.record.lock.duration.ms", "60000")))
	b.says("poll", "0#2 1#2 2#2 3#2 4#2 5#2") // the locks of a have expired
	a.says("aaaaaa", "InvalidRecordStateException")
	b.says("anxann", "ok")
	must(nil, b.cmd.Process.Kill())
	a.says("poll", "1#3 4#3 5#3")
	a.says("ara", "ok")
	a.says("poll", "4#4")
	killBroker()
	a.says("a", "*Exception") // which one depends on when the client has noticed
	a.says("poll", "4#4")
	a.says("r", "ok")
	a.says("poll", "4#5")
	a.says("r", "ok")

	cl.AddConsumeTopics("dlq.jobs")
	var letters []string
	for !slices.Contains(letters, "4#5") && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			letters = append(letters, fmt.Sprintf("%s#%s", r.Headers[2].Value, r.Headers[4].Value))
		})
	}
	if want := []string{"2#2", "4#5"}; !slices.Equal(slices.Compact(letters), want) {
		t.Errorf("dead letters: %q, want %q", letters, want)
	}
	for finished := false; !finished; {
		described, err := adm.DescribeShareGroupOffsets(ctx, "workers")
		must(described, err)
		o, ok := described["workers"].Offsets.Lookup("jobs", 0)
		finished = ok && o.Lag == 0
	}
}

type javaWorker struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Scanner
}

func startJavaWorker(ctx context.Context, t *testing.T, cmd *exec.Cmd) *javaWorker {
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	cmd.Stderr = t.Output()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() { _ = cmd.Wait() })
	return &javaWorker{t, cmd, in, bufio.NewScanner(out)}
}

func (w *javaWorker) says(command, pattern string) {
	w.t.Helper()
	_, _ = fmt.Fprintln(w.in, command) // a worker that has ended gives no answer
	for w.out.Scan() {
		if got, ok := strings.CutPrefix(w.out.Text(), "answer: "); ok {
			if match, _ := path.Match(pattern, got); !match {
				w.t.Fatalf("%s: %q, want %q", command, got, pattern)
			}
			return
		}
	}
	w.t.Fatalf("%s: no answer, want %q", command, pattern)
}

func TestIntegrationShareToolsOfApacheKafka(t *testing.T) {
	b := open(t, broker.Config{Listen: "127.0.0.1:0", OffsetsPartitions: 1})
	c := dial(t, b)
	mustCreate(c, "jobs", 1)
	mustProduce(c, "jobs", "x", "y", "z")
	do[*kmsg.IncrementalAlterConfigsResponse](c, workersConfig("share.auto.offset.reset", "earliest"))
	steps := [][2]string{
		{"console-share-consumer --group workers --topic jobs --max-messages 3", "x y z"},
		{"share-groups --group workers --describe", "workers jobs 0 3 0"},
		{"share-groups --list --state", "workers Empty"},
		{"share-groups --group workers --describe --state", "Empty 0"},
		{"share-groups --group workers --reset-offsets --topic jobs --to-earliest --execute", "workers jobs 0 0"},
		{"console-share-consumer --group workers --topic jobs --max-messages 6 --release", "x y z x y z"},
		{"console-consumer --topic __share_group_state --from-beginning --max-messages 5 " +
			"--formatter org.apache.kafka.tools.consumer.group.share.ShareGroupStateMessageFormatter", `"lastOffset":2,"deliveryState":0,"deliveryCount":1`},
		{"console-consumer --topic __consumer_offsets --from-beginning --max-messages 6 " +
			"--formatter org.apache.kafka.tools.consumer.ShareGroupMessageFormatter", `"memberEpoch":2`},
		{"share-groups --group workers --delete-offsets --topic jobs", "jobs Successful"},
		{"share-groups --group workers --delete", "was successful"},
	}
	if !testkit.Long() {
		steps = steps[:2]
	}
	for _, s := range steps {
		args := strings.Fields(s[0] + " --bootstrap-server " + b.Addr())
		if got := kafkatest.Tool(t, args[0], args[1:], ""); !strings.Contains(strings.Join(strings.Fields(got), " "), s[1]) {
			t.Errorf("kafka-%s prints\n%s\nwant %q", s[0], got, s[1])
		}
	}
}
