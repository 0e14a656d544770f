// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/instance"
)

const (
	partitions = 4
	perMinute  = 5 // visits of a partition, one a second
)

// instanceVar makes the test's own binary run as an instance with today's engine.
const instanceVar = "UPGRADE_TEST_INSTANCE"

func TestMain(m *testing.M) {
	if os.Getenv(instanceVar) != "" {
		instance.Main()
		return
	}
	m.Run()
}

// TestIntegrationTasksMoveBetweenReleases has an instance built from the release's source and one of
// today's in one application: each task goes from the old one to the new one and back,
// and what it counts is right.
func TestIntegrationTasksMoveBetweenReleases(t *testing.T) {
	testkit.Integration(t)
	old := buildRelease(t)
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	m := newMoves(t, b.Addr())

	first := m.start("old", old)
	m.minute("old")
	second := m.start("new", os.Args[0])
	m.minute("new", "old")
	first.stop()
	m.minute("new")
	third := m.start("old-again", old)
	m.minute("new", "old-again")
	second.stop()
	m.minute("old-again")
	third.stop()
}

// buildRelease builds the program instance with the release's engine.
func buildRelease(t *testing.T) string {
	t.Helper()
	dir := unpack(t, release, "source")
	here := filepath.Join(dir, "test/upgrade", release, "instance")
	if err := os.CopyFS(here, os.DirFS(filepath.Join(release, "instance"))); err != nil {
		t.Fatal(err)
	}
	main := "package main\n\nimport \"github.com/millrace/millrace/test/upgrade/" + release + "/instance\"\n\nfunc main() { instance.Main() }\n"
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(main), 0o600); err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(dir, "instance")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", binary, ".")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOGC=400")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the release: %v\n%s", err, out)
	}
	return binary
}

// moves is an application whose tasks move.
type moves struct {
	t       *testing.T
	addr    string
	client  *kgo.Client
	admin   *kadm.Client
	minutes int // that were sent
}

func newMoves(t *testing.T, addr string) *moves {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(instance.Results.Name()), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	m := &moves{t: t, addr: addr, client: client, admin: kadm.NewClient(client)}
	forever := map[string]*string{"retention.ms": kadm.StringPtr("-1")}
	made, err := m.admin.CreateTopics(t.Context(), partitions, -1, forever, instance.Visits.Name(), instance.Results.Name())
	if err != nil || made.Error() != nil {
		t.Fatal(err, made.Error())
	}
	return m
}

// A worker is an instance that runs as a process.
type worker struct {
	t     *testing.T
	name  string
	cmd   *exec.Cmd
	stdin io.Closer
	log   *bytes.Buffer
}

func (m *moves) start(name, binary string) *worker {
	m.t.Helper()
	cmd, log := exec.CommandContext(m.t.Context(), binary, m.addr, name), new(bytes.Buffer)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), instanceVar+"=1"), log, log
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return &worker{m.t, name, cmd, stdin, log}
}

// stop ends an instance as an operator does; its tasks move.
func (w *worker) stop() {
	w.t.Helper()
	w.stdin.Close()
	if err := w.cmd.Wait(); err != nil || w.log.Len() > 0 {
		w.t.Errorf("instance %s ended with %v:\n%s", w.name, err, w.log)
	}
}

// minute waits until the named instances share the tasks, and sends visits of the next
// minute to each: they count on from what the task's last instance had.
func (m *moves) minute(names ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	m.shared(ctx, names)
	var visits []*kgo.Record
	want := map[string][]string{}
	for p := range partitions {
		key := "user"
		for kafkaio.PartitionFor([]byte(key), partitions) != int32(p) {
			key += "+"
		}
		if m.minutes > 0 {
			want[key] = append(want[key], fmt.Sprintf("session in minute %d: %d", m.minutes-1, perMinute))
		}
		for i := range perMinute {
			visits = append(visits, &kgo.Record{
				Topic: instance.Visits.Name(), Partition: int32(p), Key: []byte(key), Value: []byte("page"),
				Timestamp: time.UnixMilli(int64(m.minutes)*instance.Minute + int64(i)*1000),
			})
			want[key] = append(want[key], fmt.Sprintf("all %d", m.minutes*perMinute+i+1), fmt.Sprintf("minute %d: %d", m.minutes, i+1))
		}
		slices.Sort(want[key])
	}
	if err := m.client.ProduceSync(ctx, visits...).FirstErr(); err != nil {
		m.t.Fatal(err)
	}
	got, results := map[string][]string{}, 0
	for results < partitions*len(want["user"]) {
		fetches := m.client.PollFetches(ctx)
		if ctx.Err() != nil {
			break
		}
		for r := range fetches.RecordsAll() {
			got[string(r.Key)] = append(got[string(r.Key)], string(r.Value))
			results++
		}
	}
	for _, lines := range got {
		slices.Sort(lines)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		m.t.Fatalf("minute %d, with %s (-want +got):\n%s", m.minutes, strings.Join(names, " and "), diff)
	}
	m.minutes++
}

// shared waits until the group has just the named members, each with tasks.
func (m *moves) shared(ctx context.Context, names []string) {
	m.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		groups, err := m.admin.DescribeGroups(ctx, instance.App)
		if err != nil && ctx.Err() != nil {
			m.t.Fatalf("%s do not share the tasks: %v", names, err)
		}
		with, all := map[string]int{}, 0
		for _, member := range groups[instance.App].Members {
			if owned, ok := member.Assigned.AsConsumer(); ok && member.InstanceID != nil {
				for _, t := range owned.Topics {
					with[*member.InstanceID] += len(t.Partitions)
					all += len(t.Partitions)
				}
			}
		}
		share := groups[instance.App].State == "Stable" && all == partitions && len(with) == len(names)
		for _, name := range names {
			share = share && with[name] == partitions/len(names)
		}
		if share {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			m.t.Fatalf("%s do not share the tasks: %v", names, with)
		}
	}
}
