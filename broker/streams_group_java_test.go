// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// A streamsJVM is a Java program whose output goes to a file.
type streamsJVM struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	log string
}

func startStreamsJVM(t *testing.T, cmd *exec.Cmd) *streamsJVM {
	j := &streamsJVM{t: t, cmd: cmd, log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(j.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if j.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		j.kill()
		if text := j.output(); t.Failed() {
			t.Logf("end of a program's output:\n%s", text[max(0, len(text)-5000):])
		}
	})
	return j
}

func (j *streamsJVM) kill() {
	_ = j.cmd.Process.Kill()
	_ = j.cmd.Wait()
}

func (j *streamsJVM) output() string {
	text, _ := os.ReadFile(j.log)
	return string(text)
}

// await waits until the output has a text, and sends the commands again and again meanwhile.
func (j *streamsJVM) await(ctx context.Context, text string, commands ...string) {
	j.t.Helper()
	for !strings.Contains(j.output(), text) {
		for _, command := range commands {
			_, _ = fmt.Fprintln(j.in, command)
		}
		select {
		case <-ctx.Done():
			j.t.Fatalf("the program has not said %q", text)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// Java Kafka Streams counts each word once in a streams group while an instance joins and warms up, and a static member
// restarts. Instances know each other's partitions, and one shuts all down. MILLRACE_TIER=long runs more of Kafka's tools.
func TestIntegrationKafkaStreamsRunsInAStreamsGroup(t *testing.T) {
	java := kafkatest.Java(t, filepath.Join("testdata", "StreamsGroup.java"))
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	cfg := streamsConfig(t, "heartbeat.interval.ms", "100", "acceptable.recovery.lag", "10")
	cfg.Dir, cfg.Listen, cfg.OffsetsPartitions = t.TempDir(), "127.0.0.1:0", 1
	b := open(t, cfg)
	c := dial(t, b)
	mustCreate(c, "words", 2)
	mustCreate(c, "counted", 1)
	cl, sent := newKgo(t, b, kgo.ConsumeTopics("counted"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 0
	count := func() {
		t.Helper()
		var words, want []string
		for end := sent + 500; sent < end; sent++ {
			words, want = append(words, wordOf(sent)), append(want, fmt.Sprintf("%s=%d", wordOf(sent), sent/10+1))
		}
		mustProduce(c, "words", words...)
		if got := take(ctx, t, cl, len(want)); !slices.Equal(sorted(got), sorted(want)) {
			t.Fatalf("counts = %v, want %v", got, want)
		}
	}
	app := startStreamsJVM(t, java(b.Addr(), t.TempDir()))
	_, _ = fmt.Fprintln(app.in, "start a")
	count()
	_, _ = fmt.Fprintln(app.in, "start b")
	count()
	app.await(ctx, "b has a copy PROMOTED")
	app.await(ctx, "a knows {a=2, b=2}", "hosts a")

	epoch := describeStreams(c, "counter").Epoch
	_, _ = fmt.Fprintln(app.in, "stop b start b")
	app.await(ctx, "b is NOT_RUNNING")
	count()
	if got := describeStreams(c, "counter").Epoch; got != epoch {
		t.Errorf("the restart of a static member took the group from epoch %d to %d", epoch, got)
	}
	expectOfTool(t, b.Addr(), "streams-groups --describe --group counter --topology", "KSTREAM-AGGREGATE")
	long := testkit.Long()
	if long {
		expectOfTool(t, b.Addr(), "groups --list", "counter Streams streams")
		expectOfTool(t, b.Addr(), "streams-groups --describe --group counter --members --verbose", "ACTIVE: 0:[0]")
		expectOfTool(t, b.Addr(), "streams-groups --describe --group counter --offsets", "counter words 0 0")
	}

	mustProduce(c, "words", "poison")
	app.await(ctx, "a is ERROR")
	app.await(ctx, "b is ERROR")
	if long {
		administerStreamsGroup(t, c, b.Addr(), cfg.Dir)
	}
}

func expectOfTool(t *testing.T, addr, line, want string) {
	t.Helper()
	args := strings.Fields(line + " --bootstrap-server " + addr)
	if out := kafkatest.Tool(t, args[0], args[1:], ""); !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("%s does not say %q:\n%s", line, want, out)
	}
}

// administerStreamsGroup runs Kafka's tools on the group "counter", whose static members have stopped.
func administerStreamsGroup(t *testing.T, c *client, addr, dir string) {
	for _, m := range describeStreams(c, "counter").Members {
		do[*kmsg.LeaveGroupResponse](c, &kmsg.LeaveGroupRequest{Group: "counter", MemberID: m.MemberID})
	}
	expectOfTool(t, addr, "streams-groups --list --state", "counter Empty")
	expectOfTool(t, addr, "streams-groups --reset-offsets --group counter --input-topic words:0 --to-offset 7 --execute", "counter words 0 7")
	expectOfTool(t, addr, "streams-groups --delete-offsets --group counter --input-topic words", "Successful")
	expectOfTool(t, addr, "streams-groups --delete --group counter --delete-all-internal-topics", "internal topics of the streams groups ('counter') was successful")

	segment := filepath.Join(dir, "00000000000000000000.log")
	if err := os.WriteFile(segment, fetch(c, "__consumer_offsets", 0).RecordBatches, 0o644); err != nil {
		t.Fatal(err)
	}
	out := kafkatest.Tool(t, "dump-log", []string{"--offsets-decoder", "--files", segment}, "")
	for _, want := range []string{
		`"validatedTopologyEpoch":0`, `"userEndpoint":{"host":"b","port":80}`, `"assignmentTimestamp"`, `"assignmentEpochs":[`,
		`"warmupTasks":[{"subtopologyId":"1"`, `"sourceTopics":["words"]`,
	} {
		if !strings.Contains(out, want) || strings.Contains(out, "Error") {
			t.Fatalf("Kafka's decoder fails, or finds no %s in the records:\n%.3000s", want, out)
		}
	}
}

// The smoke test of Kafka Streams passes exactly once in a streams group with default configs, while instances join, leave
// and are killed, and the broker is killed.
func TestKafkaStreamsPassesItsSmokeTest(t *testing.T) {
	testkit.OnlyLong(t) // takes minutes
	dir, err := kafkanode.Jars("streams-smoke", "the smoke test of Kafka Streams", "broker", "testdata", "smoke", "pom.xml")
	if err != nil {
		t.Fatal(err)
	}
	jars, _ := filepath.Glob(filepath.Join(dir, "*.jar"))
	java := kafkatest.Java(t, filepath.Join("testdata", "StreamsSmoke.java"), jars...)
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	k := newKilled(t, "os")
	newRelay(k, nil)
	k.start("", 0)
	t.Cleanup(func() { k.kill("", 0) })
	topics := strings.Fields("data echo max min min-suppressed min-raw dif sum sws-raw sws-suppressed cnt avg tagg fk")
	if _, err := k.admin().CreateTopics(ctx, 3, 1, nil, topics...); err != nil {
		t.Fatal(err)
	}
	start := func(command, ready string) *streamsJVM {
		dir := t.TempDir()
		file := filepath.Join(dir, "properties")
		text := fmt.Appendf(nil, "bootstrap.servers=%s\nstate.dir=%s\ngroup.protocol=streams\nprocessing.guarantee=exactly_once_v2\n", k.known, dir)
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
		j := startStreamsJVM(t, java(file, command))
		j.await(ctx, ready)
		t.Log(time.Now().Format(time.TimeOnly), command, "has started")
		return j
	}
	first, second := start("process", "-> RUNNING"), start("process", "-> RUNNING")
	driver := start("run", "records produced")
	first.await(ctx, "processed 100 records")
	first.kill()
	third := start("process", "-> RUNNING")
	k.kill("", 0)
	k.start("", 0)
	third.await(ctx, "processed 100 records")
	_ = second.in.Close()
	second.await(ctx, "SMOKE-TEST-CLIENT-CLOSED")
	driver.await(ctx, "main has returned")
	if out := driver.output(); !strings.Contains(out, "ALL-RECORDS-DELIVERED") || !strings.Contains(out, "\nSUCCESS") {
		t.Error("the driver has found wrong results")
	}
	if groups, err := k.admin().ListGroups(ctx); groups["SmokeTest"].ProtocolType != "streams" {
		t.Errorf("groups = %v, %v, want the streams group SmokeTest", groups, err)
	}
}
