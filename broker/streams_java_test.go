// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// TestIntegrationKafkaStreamsComputesExactlyOnce has Apache Kafka's own streams library count words and join two streams with
// processing.guarantee=exactly_once_v2, while it and the broker are killed with kill -9. Each record counts once, and each pair
// is joined once. MILLRACE_TIER=long: without faults first, then with 30.
func TestIntegrationKafkaStreamsComputesExactlyOnce(t *testing.T) {
	java := kafkatest.Java(t, filepath.Join("testdata", "ExactlyOnce.java"))
	if !testkit.Long() {
		runKafkaStreams(t, java, 1500, 3)
		return
	}
	t.Run("without faults", func(t *testing.T) { runKafkaStreams(t, java, 1500, 0) })
	t.Run("with faults", func(t *testing.T) { runKafkaStreams(t, java, 15_000, 30) })
}

// A streamsApp is a Java program, its input, and its broker.
type streamsApp struct {
	t        *testing.T
	k        *killed
	java     func(args ...string) *exec.Cmd
	dir      string
	producer *kgo.Client
	begin    time.Time // timestamp of the first record

	cmd *exec.Cmd // nil while it does not run
	in  io.WriteCloser
}

const (
	recordInterval = 10 * time.Millisecond // by the timestamps
	joinWindow     = time.Second
)

var (
	streamsInputs  = []string{"words", "left", "right"}
	streamsOutputs = []string{"counted", "joined"}
)

func runKafkaStreams(t *testing.T, java func(args ...string) *exec.Cmd, records, faults int) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+time.Duration(faults)*30*time.Second)
	defer cancel()
	k := newKilled(t, "os")
	newRelay(k, nil)
	k.start("", 0)
	t.Cleanup(func() {
		_ = k.cmd.Process.Kill()
		<-k.gone
	})
	if _, err := k.admin().CreateTopics(ctx, killedPartitions, 1, nil, slices.Concat(streamsInputs, streamsOutputs)...); err != nil {
		t.Fatal(err)
	}
	a := &streamsApp{t: t, k: k, java: java, dir: t.TempDir(), producer: k.client(), begin: time.Now().Add(-10 * time.Minute)}
	defer func() {
		a.kill()
		if text, err := os.ReadFile(filepath.Join(a.dir, "log")); err == nil && t.Failed() {
			t.Logf("end of the program's log:\n%s", text[max(0, len(text)-8000):])
		}
	}()
	a.start(0)
	reader := newTransactionReader(ctx, k, streamsOutputs, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for i := range faults + 1 {
		from, to := i*records/(faults+1), (i+1)*records/(faults+1)
		a.feed(ctx, from, to)
		if i == faults {
			break
		}
		if i%4 == 3 { // perhaps while it restores its state
			<-time.After(time.Duration(k.rng.IntN(3000)) * time.Millisecond)
		} else {
			reader.awaitCount(ctx, t, reader.count()+(to-from)/4)
		}
		a.fault(i)
	}
	want := slices.Sorted(maps.Keys(streamsResults(records)))
	reader.awaitCount(ctx, t, len(want))
	a.stop(ctx)
	var got []string
	for _, r := range reader.records(ctx, t, k.stableEnds(ctx, streamsOutputs...)) {
		if !r.Attrs.IsControl() {
			got = append(got, fmt.Sprintf("%s %s=%s", r.Topic, r.Key, r.Value))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("results (-want +got):\n%s", cmp.Diff(want, got))
	}
	t.Logf("%d records, %d results, %d faults", len(streamsInputs)*records, len(got), faults)
}

// feed sends some records of each input.
func (a *streamsApp) feed(ctx context.Context, from, to int) {
	a.t.Helper()
	var recs []*kgo.Record
	for i := from; i < to; i++ {
		at := a.begin.Add(time.Duration(i) * recordInterval)
		recs = append(recs,
			&kgo.Record{Topic: "words", Timestamp: at, Key: []byte(strconv.Itoa(i)), Value: []byte(wordOf(i))},
			&kgo.Record{Topic: "left", Timestamp: at, Key: []byte(joinKeyOf(i)), Value: fmt.Appendf(nil, "l%d", i)},
			&kgo.Record{Topic: "right", Timestamp: at, Key: []byte(joinKeyOf(i)), Value: fmt.Appendf(nil, "r%d", i)})
	}
	if err := a.producer.ProduceSync(ctx, recs...).FirstErr(); err != nil {
		a.t.Fatal(err)
	}
}

func wordOf(i int) string { return fmt.Sprintf("word%d", i%10) }

func joinKeyOf(i int) string { return fmt.Sprintf("key%d", i%50) }

// streamsResults are what the program makes of the first n records of each input: each count of a word, and each pair.
func streamsResults(n int) map[string]bool {
	results, reach := map[string]bool{}, int(joinWindow/recordInterval)
	for i := range n {
		results[fmt.Sprintf("counted %s=%d", wordOf(i), i/10+1)] = true
		for j := max(0, i-reach); j <= min(n-1, i+reach); j++ {
			if joinKeyOf(i) == joinKeyOf(j) {
				results[fmt.Sprintf("joined %s=l%d+r%d", joinKeyOf(i), i, j)] = true
			}
		}
	}
	return results
}

// fault kills the program, the broker, or both, and starts them again.
func (a *streamsApp) fault(i int) {
	if i%3 != 1 {
		a.kill()
	}
	if i%3 != 0 {
		a.k.kill("", 0)
		a.k.start("", 0)
	}
	if i%3 != 1 {
		a.start(i)
	}
}

// start starts the program. Every fifth time it is a member of its group without a name, and has lost its state.
func (a *streamsApp) start(i int) {
	a.t.Helper()
	instance, state := "only", filepath.Join(a.dir, "state")
	if i%5 == 4 {
		instance, state = "", filepath.Join(a.dir, strconv.Itoa(i))
	}
	cmd := a.java(a.k.known, state, strconv.FormatInt(joinWindow.Milliseconds(), 10), instance)
	log, err := os.OpenFile(filepath.Join(a.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		a.t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if a.in, err = cmd.StdinPipe(); err != nil {
		a.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		a.t.Fatal(err)
	}
	a.cmd = cmd
}

// kill ends the program as kill -9 does.
func (a *streamsApp) kill() {
	if a.cmd != nil {
		_ = a.cmd.Process.Kill()
		_ = a.cmd.Wait()
		a.cmd = nil
	}
}

// stop ends the program in good order.
func (a *streamsApp) stop(ctx context.Context) {
	a.t.Helper()
	defer context.AfterFunc(ctx, func() { _ = a.in.Close() })()
	if _, err := io.WriteString(a.in, "stop\n"); err != nil {
		a.t.Fatal(err)
	}
	_ = a.cmd.Wait()
	a.cmd = nil
}
