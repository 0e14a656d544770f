// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

// The broker is restored from a copy of its folder while the program runs: what is written from then on is
// counted once, also before the program is back. What was read since the copy is gone from the log. It stays
// counted if the producer goes on in the restored log; if that is refused, the tasks begin again from the copy.
func TestABrokerThatIsRestoredFromACopy(t *testing.T) {
	for name, byRecord := range map[string]bool{"batches": false, "records": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			restoreFromCopy(t, byRecord)
		})
	}
}

// copied is a broker whose folder can be replaced by a copy of it.
type copied struct {
	*broker.Broker
	dir, listen string
}

func (c *copied) open(t *testing.T, folder string) target {
	t.Helper()
	var err error
	c.Broker, err = broker.Open(t.Context(), broker.Config{Dir: filepath.Join(c.dir, folder), Listen: c.listen, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	c.listen = c.Addr()
	return target{addr: c.listen, dial: (&net.Dialer{}).DialContext}
}

func (c *copied) stop(t *testing.T) {
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

func (c *copied) copy(t *testing.T) {
	c.stop(t)
	if err := os.CopyFS(filepath.Join(c.dir, "copy"), os.DirFS(filepath.Join(c.dir, "data"))); err != nil {
		t.Fatal(err)
	}
	c.open(t, "data")
}

func restoreFromCopy(t *testing.T, byRecord bool) {
	if byRecord && guarantee == engine.ExactlyOnce {
		t.Skip("the client's own way of sending knows no transactions")
	}
	b := copied{dir: t.TempDir(), listen: "127.0.0.1:0"}
	at := b.open(t, "data")
	t.Cleanup(func() { b.stop(t) }) // after the program
	at.create(t, 2, "copied-in")
	at.create(t, 1, "copied-out")
	a := (&process{b: at}).start(t, copiedCount(t), func(cfg *engine.Config) { cfg.Link.ByRecord = byRecord })
	want := map[string]int64{}
	count := func(n int, length int64, stays bool) {
		t.Helper()
		for key, n := range at.fill(t, "copied-in", n) {
			if stays {
				want[key] += n
			}
		}
		waitFor(t, "the log is counted and committed", func() bool {
			var read, committed int64
			for _, task := range a.Progress().Tasks {
				read += task.Inputs[0].Position
				committed += task.Inputs[0].Committed
			}
			return read == length && committed == length
		})
	}
	count(1000, 1000, true)
	b.copy(t)
	started := time.Now().Unix()
	count(500, 1500, byRecord)
	waitFor(t, "the clock tells the next start from the last two", func() bool { return time.Now().Unix() > started+1 })
	b.stop(t)
	b.open(t, "copy")
	count(200, 1200, true)
	if diff := cmp.Diff(want, at.outputs(t, "copied-out")); diff != "" {
		t.Errorf("counts (-want +got):\n%s", diff)
	}
}

// A copy that is older than the topics that a program has made for itself ends the program. Started again, it
// makes them anew, and counts what the copy has.
func TestABrokerThatIsRestoredFromACopyWithoutInternalTopics(t *testing.T) {
	for topic, pl := range map[string]*plan.Plan{"copied-n-changelog": copiedCount(t), "copied-re-repartition": wordcount(t, "copied")} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			b := copied{dir: t.TempDir(), listen: "127.0.0.1:0"}
			at := b.open(t, "data")
			t.Cleanup(func() { b.stop(t) })
			at.create(t, 2, "copied-in")
			at.create(t, 1, "copied-out")
			want := at.fill(t, "copied-in", 1000)
			b.copy(t)
			d := newDisk("")
			with := func(cfg *engine.Config) { cfg.Stores, cfg.OnFailure = d, engine.RestartTasks }
			a, err := engine.Start(t.Context(), pl, (&process{b: at}).config(with))
			if err != nil {
				t.Fatal(err)
			}
			at.through(t, "copied-out", 1000)
			b.stop(t)
			b.open(t, "copy")
			<-a.Done()
			if err := a.Err(); !errors.Is(err, engine.ErrTopicDeleted) || !strings.Contains(err.Error(), topic) || !strings.Contains(err.Error(), "restored from an older copy") {
				t.Errorf("ended with %v, want the topic and the cause", err)
			}
			(&process{b: at}).start(t, pl, with)
			at.through(t, "copied-out", 1000)
			if diff := cmp.Diff(want, at.outputs(t, "copied-out")); diff != "" {
				t.Errorf("counts (-want +got):\n%s", diff)
			}
		})
	}
}

func copiedCount(t *testing.T) *plan.Plan {
	g := plan.NewGraph("copied")
	s := g.AddStore(countStore("n"))
	g.Add(sink("copied-out", false), g.Add(operator("count", count("n"), s), g.Add(source("copied-in"))))
	return build(t, g)
}
