// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

const timersMemoryMiB = 256

func TestTimersFireOnceAndInOrderThroughKills(t *testing.T) {
	t.Parallel()
	t.Run("bundled", func(t *testing.T) { fireThroughKills(t, brokerOnDisk(t), "timers", 50_000) })
	t.Run("kafka", func(t *testing.T) { fireThroughKills(t, kafkatest.Shared(t).Addr, "timers", 50_000) })
}

// For figures, run it without the build tag invariants.
func TestTenMillionTimersFitTheMemoryLimitAndCostLikeOneMillion(t *testing.T) {
	testkit.OnlyLong(t)
	addr := brokerOnDisk(t)
	few, many := fireThroughKills(t, addr, "few", 1_000_000), fireThroughKills(t, addr, "many", 10_000_000)
	if many.cpuPerTimer > 2*few.cpuPerTimer {
		t.Errorf("a timer costs %v of CPU time, want at most twice the %v of the small run", many.cpuPerTimer, few.cpuPerTimer)
	}
	const idleMiB = 50
	if most := int64(timersMemoryMiB*5/4 + idleMiB); many.peakMiB > most {
		t.Errorf("peak RSS is %d MiB, want at most %d", many.peakMiB, most)
	}
}

func brokerOnDisk(t *testing.T) (addr string) {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Dir: t.TempDir(), Listen: testkit.FreeAddr(t), Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(func() { b.Close() })
	return b.Addr()
}

// A timerLoad is n timers whose keys and times are in no order. All are set before the first one is due. A tenth of
// them have the same time, and the others are spread over an hour.
type timerLoad struct{ n, start int64 }

const timerPartitions = 4 // as createTopics makes them

// key is a permutation of the numbers below n, because the factor is a prime.
func (l timerLoad) key(i int64) int64 { return i * 2_654_435_761 % l.n }

func (l timerLoad) due(key int64) int64 {
	hour := time.Hour.Milliseconds()
	if key%10 == 0 {
		return l.start + hour + hour/2
	}
	return l.start + hour + int64(uint64(key)*0x9e3779b97f4a7c15>>32)%hour
}

// produce writes the records that set the timers, and then records that make all of them due at once.
func (l timerLoad) produce(ctx context.Context, t *testing.T, client *kgo.Client, topic string) {
	t.Helper()
	send := func(key, due, at int64) {
		r := &kgo.Record{Topic: topic, Timestamp: time.UnixMilli(at)}
		r.Key, r.Value = binary.BigEndian.AppendUint64(nil, uint64(key)), binary.BigEndian.AppendUint64(nil, uint64(due))
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	for i := range l.n {
		send(l.key(i), l.due(l.key(i)), l.start+i*60_000/l.n)
	}
	for i := range int64(16 * timerPartitions) {
		send(l.n+i, l.start+24*time.Hour.Milliseconds(), l.start+3*time.Hour.Milliseconds())
	}
	check(t, client.Flush(ctx))
}

// A timerCost is what the program's processes have used together.
type timerCost struct {
	cpuPerTimer time.Duration
	peakMiB     int64
}

// fireThroughKills kills the program after each third of its input and of its n timers, and checks its output.
func fireThroughKills(t *testing.T, addr, name string, n int64) (cost timerCost) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience*time.Duration(1+n/1_000_000))
	defer cancel()
	program, data, load := testkit.Build(t, "test/e2e/testdata/timers"), t.TempDir(), timerLoad{n, time.Now().Add(-4 * time.Hour).UnixMilli()}
	createTopics(t, addr, name+".in", name+".out")
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(name+".out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	check(t, err)
	defer client.Close()
	load.produce(ctx, t, client, name+".in")

	out := firedTimers{load: load}
	read := func() int64 { return offsetSum(ctx, client, name, name+".in") }
	for _, done := range []func() bool{
		func() bool { return read() >= n/3 },
		func() bool { return read() >= 2*n/3 },
		func() bool { return out.count >= n/3 },
		func() bool { return out.count >= 2*n/3 },
		func() bool { return out.count >= n && read() == n+16*timerPartitions },
	} {
		cmd := exec.CommandContext(ctx, program, "--brokers", addr, "--data", data, "--http", "", "--memory-limit", fmt.Sprint(timersMemoryMiB, "M"))
		cmd.Env = append(os.Environ(), "NAME="+name)
		for begin(t, cmd); !done(); out.poll(ctx, t, client) {
			check(t, ctx.Err())
		}
		cost.peakMiB = max(cost.peakMiB, peakMiB(cmd.Process.Pid))
		kill(t, cmd)
		cost.cpuPerTimer += (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()) / time.Duration(n)
		t.Logf("killed after %d records and %d timers; so far %v of CPU time per timer, peak RSS %d MiB", read(), out.count, cost.cpuPerTimer, cost.peakMiB)
	}
	if out.poll(ctx, t, client); out.count != n {
		t.Errorf("%d timers have fired, want %d", out.count, n)
	}
	return cost
}

// firedTimers checks the output. A key has one time and one partition, so a strictly ascending order excludes duplicates.
type firedTimers struct {
	load  timerLoad
	count int64
	last  [timerPartitions]struct{ at, key int64 }
}

func (f *firedTimers) poll(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	for r := range client.PollFetches(ctx).RecordsAll() {
		key, at, last := int64(binary.BigEndian.Uint64(r.Key)), int64(binary.BigEndian.Uint64(r.Value)), &f.last[r.Partition]
		if key >= f.load.n || at != f.load.due(key) || cmp.Or(cmp.Compare(at, last.at), cmp.Compare(key, last.key)) <= 0 {
			t.Fatalf("key %d fires at %d, after key %d at %d; its time is %d", key, at, last.key, last.at, f.load.due(key))
		}
		last.at, last.key = at, key
		f.count++
	}
}

// peakMiB returns the peak RSS of a process, or 0 on a system without /proc.
func peakMiB(pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib)
	return kib >> 10
}
