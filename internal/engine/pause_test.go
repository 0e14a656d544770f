// SPDX-License-Identifier: Apache-2.0

//go:build unix

package engine_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

const (
	pausedBroker = "MILLRACE_PAUSED_BROKER"
	pausedName   = "MILLRACE_PAUSED_NAME" // of a static member, "": of none
	pausedWay    = "MILLRACE_PAUSED_WAY"  // "batches" or "records"
	pausedTasks  = 4
)

// TestPausedInstance is an instance in a process of its own. It prints how many of its tasks run,
// and how many tasks it had to drop, and is told to lose and to find its brokers.
func TestPausedInstance(t *testing.T) {
	addr := os.Getenv(pausedBroker)
	if addr == "" {
		t.Skip("the process that TestAnInstanceThatWasSilentOverwritesNothing starts")
	}
	net := &flakyNet{}
	a, err := engine.Start(t.Context(), counting(t, "n"), engine.Config{
		Guarantee: engine.AtLeastOnce,
		Link:      kafkaio.Config{Brokers: []string{addr}, Dialer: net.dial, ByRecord: os.Getenv(pausedWay) == "records"}, Workers: 2,
		CommitInterval: 100 * time.Millisecond, SessionTimeout: 2 * time.Second, Instance: os.Getenv(pausedName),
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	orders := make(chan string)
	go func() {
		defer close(orders)
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			orders <- in.Text()
		}
	}()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p, running := a.Progress(), 0
			for _, task := range p.Tasks {
				if task.Running {
					running++
				}
			}
			fmt.Println("tasks", running, p.Dropped, p.Silences)
		case <-a.Done():
			t.Fatal(a.Err())
		case order, ok := <-orders:
			if !ok {
				if err := closeApp(a); err != nil {
					t.Error(err)
				}
				return
			}
			net.cut(order == "cut")
		}
	}
}

// flakyNet is a network that can be cut.
type flakyNet struct {
	mu    sync.Mutex
	away  bool
	conns []net.Conn
}

func (n *flakyNet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.away {
		return nil, errors.New("cut off")
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	n.conns = append(n.conns, c)
	return c, err
}

func (n *flakyNet) cut(away bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.away = away
	for _, c := range n.conns {
		if c != nil {
			_ = c.Close()
		}
	}
	n.conns = nil
}

// An instance is a process of TestPausedInstance.
type instance struct {
	cmd                      *exec.Cmd
	in                       io.WriteCloser
	tasks, dropped, silences atomic.Int64
	ended                    chan struct{}
}

func startInstance(t *testing.T, addr, way, name string, logs io.Writer) *instance {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	i := &instance{cmd: exec.Command(self, "-test.run=^TestPausedInstance$", "-test.timeout=2m"), ended: make(chan struct{})}
	i.cmd.Env = append(os.Environ(), pausedBroker+"="+addr, pausedWay+"="+way, pausedName+"="+name)
	i.cmd.Stderr = logs
	if i.in, err = i.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := i.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := i.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(i.ended)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if f := strings.Fields(lines.Text()); len(f) == 4 && f[0] == "tasks" {
				for n, v := range []*atomic.Int64{&i.tasks, &i.dropped, &i.silences} {
					number, _ := strconv.ParseInt(f[n+1], 10, 64)
					v.Store(number)
				}
			}
		}
	}()
	t.Cleanup(func() { i.kill() })
	return i
}

func (i *instance) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := i.cmd.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

func (i *instance) order(t *testing.T, what string) {
	t.Helper()
	if _, err := io.WriteString(i.in, what+"\n"); err != nil {
		t.Fatal(err)
	}
}

func (i *instance) kill() {
	_ = i.cmd.Process.Kill() // it may have ended
	<-i.ended
	_ = i.cmd.Wait()
}

// An instance is silent for longer than its session, and goes on with a commit that is overdue:
// its tasks are another's by then, whose state it must not overwrite.
func TestAnInstanceThatWasSilentOverwritesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		way   string
		names [2]string
		kafka bool
	}{"batches": {"batches", [2]string{"a", "b"}, false}, "records": {way: "records"}, "kafka": {"batches", [2]string{"a", "b"}, true}} {
		t.Run(name, func(t *testing.T) {
			way, names := tt.way, tt.names
			var b target
			if tt.kafka {
				testkit.OnlyLong(t)
				b = target{addr: kafkatest.Start(t, "group.min.session.timeout.ms=1000", "group.initial.rebalance.delay.ms=0").Addr, dial: (&net.Dialer{}).DialContext}
			} else {
				b = bundled(t, broker.Config{Listen: "127.0.0.1:0", GroupMinSessionTimeout: time.Second})
			}
			t.Parallel()
			b.create(t, pausedTasks, "in")
			b.create(t, 1, "out")
			b.feed(t)
			logs := &logBuffer{}
			defer func() {
				if logs.count("WARNING: DATA RACE") > 0 { // a killed process reports no race by its exit code
					t.Error("an instance has a data race")
				}
				if t.Failed() {
					logs.mu.Lock()
					t.Log(logs.buf.String())
					logs.mu.Unlock()
				}
			}()
			first, second := startInstance(t, b.addr, way, names[0], logs), startInstance(t, b.addr, way, names[1], logs)
			shared := func() bool { return first.tasks.Load() == pausedTasks/2 && second.tasks.Load() == pausedTasks/2 }
			moved := func() bool { return second.tasks.Load() == pausedTasks }
			waitFor(t, "two instances with tasks", shared)

			first.signal(t, syscall.SIGSTOP)
			waitFor(t, "the tasks of the instance that is stopped", moved)
			b.grown(t, "app-n-changelog")
			first.signal(t, syscall.SIGCONT)
			waitFor(t, "the instance that goes on", func() bool { return shared() && first.dropped.Load() >= pausedTasks/2 })
			if first.silences.Load() == 0 || logs.count("may have given this instance's partitions to others") == 0 {
				t.Error("neither the metric nor the log tells of the pause")
			}

			first.order(t, "cut")
			waitFor(t, "the tasks of the instance that is cut off", moved)
			b.grown(t, "app-n-changelog")
			first.order(t, "mend")
			waitFor(t, "the instance that is back", func() bool { return shared() && first.dropped.Load() >= pausedTasks })

			first.kill()
			waitFor(t, "the tasks of the instance that was killed", moved)
			first = startInstance(t, b.addr, way, names[0], logs)
			waitFor(t, "the instance that was started again", shared)
			b.grown(t, "app-n-changelog")

			highest := map[string]int64{}
			for _, r := range b.all(t, "app-n-changelog") {
				n := int64(binary.BigEndian.Uint64(r.Value))
				if n < highest[string(r.Key)] {
					t.Errorf("the count of %s went back from %d to %d", r.Key, highest[string(r.Key)], n)
				}
				highest[string(r.Key)] = n
			}
		})
	}
}

// feed puts records into topic in until the test ends.
func (b target) feed(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cl := b.client(t, kgo.DefaultProduceTopic("in"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for n := 0; ; {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			for range 8 * pausedTasks { // the keys of a partition are its own
				cl.Produce(ctx, &kgo.Record{Key: fmt.Appendf(nil, "%d", n%(4*pausedTasks)), Value: []byte("v")}, nil)
				n++
			}
		}
	})
	t.Cleanup(func() { cancel(); wg.Wait() })
}

// grown waits until a topic has got a few hundred records more.
func (b target) grown(t *testing.T, topic string) {
	t.Helper()
	from := b.ends(t, topic)
	waitFor(t, "commits", func() bool { return b.ends(t, topic) >= from+200 })
}
