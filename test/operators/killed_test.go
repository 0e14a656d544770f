// SPDX-License-Identifier: Apache-2.0

//go:build unix

package operators

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

const (
	killedBroker = "MILLRACE_KILLED_BROKER"
	killedData   = "MILLRACE_KILLED_DATA"
	killPause    = 1500 * time.Millisecond
)

// rules finds patterns in events, whose values are numbers from 0 on; the last digit says of what kind
// they are.
func rules() *processor.Topology {
	kind := func(kinds ...int64) func(int64) bool {
		return func(v int64) bool { return slices.Contains(kinds, v%10) }
	}
	t := processor.NewTopology("rules")
	events := kstream.From(t, topic.Of[string, int64]("events"))
	cep.DetectAll(events.GroupByKey(), "rules", cep.Patterns[int64]{
		"pairs":   cep.Begin("a", kind(0, 1)).Times(2).FollowedBy("b", kind(2)).Within(20 * time.Second),
		"rises":   cep.Begin("a", kind(3)).FollowedBy("b", kind(4, 5)).OneOrMore().Greedy().Next("c", kind(6)).Within(time.Minute),
		"silence": cep.Begin("a", kind(7)).NotFollowedBy("b", kind(8, 9)).Within(5 * time.Second),
	}, titled).To(topic.Of[string, string]("found"))
	return t
}

// TestKilledInstance is an instance in a process of its own, until its input ends.
func TestKilledInstance(t *testing.T) {
	addr := os.Getenv(killedBroker)
	if addr == "" {
		t.Skip("the process that TestPatternsThroughKills starts")
	}
	cfg := millrace.Config{Brokers: []string{addr}, Data: os.Getenv(killedData), Partitions: 6}
	cfg.Engine.Guarantee, cfg.Engine.SessionTimeout = processor.ExactlyOnce, 3*time.Second
	in, err := millrace.Start(t.Context(), rules(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	if err := in.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// A victim is a process that is a test.
type victim struct {
	test string
	data string
	cmd  *exec.Cmd
	in   io.Closer
}

func (v *victim) start(t *testing.T, addr string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	v.cmd = exec.Command(self, "-test.run=^"+v.test+"$", "-test.timeout=10m")
	v.cmd.Env = append(os.Environ(), killedBroker+"="+addr, killedData+"="+v.data)
	v.cmd.Stderr = t.Output()
	if v.in, err = v.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := v.cmd.Start(); err != nil {
		t.Fatal(err)
	}
}

func (v *victim) kill() {
	_ = v.cmd.Process.Kill() // it may have ended
	_ = v.cmd.Wait()
}

// victims are three such processes on a broker, of which one after the other is killed.
type victims struct {
	all   []*victim
	addr  string // of the broker
	kills int    // that are left
}

// startVictims starts instances that are a test, until t ends.
func startVictims(t *testing.T, test string) *victims {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds")
	}
	b, err := broker.Open(context.Background(), broker.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", NumPartitions: 6, AutoCreateTopics: true, GroupMinSessionTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	vs := &victims{addr: b.Addr(), kills: 6}
	if testkit.Long() {
		vs.kills = 100
	}
	for range 3 {
		v := &victim{test: test, data: filepath.Join(t.TempDir(), "data")}
		v.start(t, vs.addr)
		t.Cleanup(v.kill)
		vs.all = append(vs.all, v)
	}
	return vs
}

// kill kills the next one, and starts it again.
func (vs *victims) kill(t *testing.T) {
	t.Helper()
	v := vs.all[vs.kills%len(vs.all)]
	v.kill()
	if vs.kills%2 == 0 { // its folder is gone as well
		v.data = filepath.Join(t.TempDir(), "data")
	}
	v.start(t, vs.addr)
	vs.kills--
}

// TestPatternsThroughKills kills one of three instances again and again, with state on disk, while events
// come. No match is missing that an undisturbed run finds, and there is none that it does not find.
func TestPatternsThroughKills(t *testing.T) {
	instances := startVictims(t, "TestKilledInstance")
	ctx, cancel := context.WithTimeout(t.Context(), patience+time.Duration(instances.kills)*3*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(instances.addr), kgo.ConsumeTopics("found"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	rng := rand.New(rand.NewPCG(1, 1))
	events := killedEvents(rng, 1000*instances.kills)
	want := undisturbed(t, events)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		pace := time.NewTicker(killPause / 50) // so that some are left at the last kill
		defer pace.Stop()
		for chunk := range slices.Chunk(events, 20) {
			<-pace.C
			var records []*kgo.Record
			for _, e := range chunk {
				records = append(records, e.to("events"))
			}
			if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
				t.Errorf("send: %v", err)
				return
			}
		}
	})
	got, again := map[string]int{}, 0
	next := time.NewTicker(killPause)
	defer next.Stop()
	for missing := len(want); missing > 0 || instances.kills > 0; {
		select {
		case <-next.C:
			if instances.kills > 0 {
				instances.kill(t)
			}
		default:
		}
		poll, stop := context.WithTimeout(ctx, 100*time.Millisecond)
		fetches := client.PollFetches(poll)
		stop()
		if ctx.Err() != nil {
			t.Fatalf("%d of %d matches are missing", missing, len(want))
		}
		for r := range fetches.RecordsAll() {
			match := string(r.Key) + " " + string(r.Value)
			switch got[match]++; {
			case !want[match]:
				t.Errorf("%s is no match of an undisturbed run", match)
			case got[match] == 1:
				missing--
			default:
				again++
			}
		}
	}
	t.Logf("%d matches, %d of them again", len(want), again)
}

// killedEvents are so many events, and behind them some that let time pass in all partitions.
func killedEvents(rng *rand.Rand, n int) []record {
	start := time.Now().Add(-24 * time.Hour).UnixMilli()
	var events []record
	for i := range n {
		events = append(events, record{fmt.Sprint("key-", rng.IntN(40)), int64(i*10 + rng.IntN(10)), start + int64(i)*200})
	}
	for i := range spread {
		events = append(events, record{fmt.Sprint("end-", i), 9, start + int64(n)*200 + hour})
	}
	return events
}

// undisturbed are the matches of a run without kills.
func undisturbed(t *testing.T, events []record) map[string]bool {
	d := testdriver.New(t, rules())
	for _, e := range events {
		d.Pipe(topic.Of[string, int64]("events"), processor.Record[string, int64]{Key: e.key, Value: e.value, Timestamp: e.at})
	}
	found := map[string]bool{}
	for _, r := range d.ReadAll(topic.Of[string, string]("found")) {
		found[r.Key+" "+r.Value] = true
	}
	return found
}
