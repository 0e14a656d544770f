// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/application"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/brokertest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// closed returns a channel that gets a value when a table has emitted its first result.
func closed[K any](table *ktable.KTable[K, int64]) <-chan struct{} {
	emitted := make(chan struct{}, 1)
	kstream.FromTable(table).Foreach(func(processor.Record[K, opt.V[int64]]) {
		select {
		case emitted <- struct{}{}:
		default:
		}
	})
	return emitted
}

// The API calls a window closed from the very ms at which the operator emits it.
func TestWindowsCloseWhenTheAPISays(t *testing.T) {
	type grouped = *kstream.Grouped[string, string]
	const grace = 3 * time.Second
	timed := func(w window.TimeSpec) func(grouped) <-chan struct{} {
		return func(g grouped) <-chan struct{} {
			return closed(g.Windowed(w.Grace(grace)).Emit(window.OnClose).Count("w"))
		}
	}
	for name, count := range map[string]func(grouped) <-chan struct{}{
		"tumbling": timed(window.Tumbling(time.Minute)),
		"hopping":  timed(window.Hopping(time.Minute, 20*time.Second)),
		"sliding":  timed(window.Sliding(time.Minute)),
		"session": func(g grouped) <-chan struct{} {
			return closed(g.Sessions(window.Session(time.Minute).Grace(grace)).Emit(window.OnClose).Count("w"))
		},
		"suppressed": func(g grouped) <-chan struct{} {
			return closed(g.Windowed(window.Tumbling(time.Minute).Grace(grace)).Count("w").Suppress("final", ktable.UntilWindowCloses()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				brokers, seeds := brokertest.NewCluster(t), strings.Split(brokertest.Seeds, ",")
				client := inputOf(t, 2, 3, kgo.SeedBrokers(seeds...), kgo.Dialer(brokers.Dial))
				top := processor.NewTopology("windows")
				emitted := count(kstream.From(top, topic.Of[string, string]("in")).GroupByKey())
				app, c := startWatched(t, top, processor.Config{Brokers: seeds, Dial: brokers.Dial})
				rows, err := query.JSON(app, "w")
				if err != nil {
					t.Fatal(err)
				}
				send := func(ms int64) application.Windows {
					t.Helper()
					r, err := client.ProduceSync(t.Context(), &kgo.Record{Partition: 1, Key: []byte("ann"), Value: []byte("v"), Timestamp: time.UnixMilli(ms)}).First()
					if err == nil {
						_, err = rows.About(t.Context(), query.After(r.Topic, r.Partition, r.Offset))
					}
					if err != nil {
						t.Fatal(err)
					}
					<-time.After(5 * time.Second) // results are emitted at intervals
					w, _ := served[application.Windows](t, c, "/api/stores/w/windows?key=ann&key=nobody")
					if len(w.Tasks) != 2 || w.Missing != 0 || w.Tasks[1].Watermark == nil || *w.Tasks[1].Watermark != ms {
						t.Fatalf("after a record at %d the windows are %+v", ms, w)
					}
					return w
				}
				w := send(time.Now().UnixMilli())
				if len(w.Tasks[0].Keys) > 0 || !slices.Equal(w.Tasks[1].Keys, []string{"ann"}) {
					t.Errorf("the tasks are %+v, want ann in the second", w.Tasks)
				}
				var closes int64
				for row, err := range rows.Rows(t.Context(), query.Selection{}, query.Limit(1)) {
					if err != nil {
						t.Fatal(err)
					}
					closes = row.Key.End + *w.ClosesAfter
				}
				if send(closes - 1); len(emitted) > 0 {
					t.Error("the window has closed earlier")
				}
				if send(closes); len(emitted) == 0 {
					t.Error("the window is still open")
				}
			})
		})
	}
}

func TestWindowsCoverTheTasksOfAllInstances(t *testing.T) {
	client, c, other, server := startPair(t, func() *processor.Topology {
		top := processor.NewTopology("windows")
		kstream.From(top, topic.Of[string, string]("in")).GroupByKey().Windowed(window.Tumbling(time.Minute)).Count("w")
		return top
	})
	const path, key = "/api/stores/w/windows?key=a%26b", "a&b"
	remote := other.Progress().Tasks[0].ID.Partition
	if err := client.ProduceSync(t.Context(), &kgo.Record{Partition: remote, Key: []byte(key), Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testkit.Until(t, "the key is found on the other instance", func() bool {
		w, _ := served[application.Windows](t, c, path)
		return len(w.Tasks) == 4 && w.Missing == 0 && w.Tasks[remote].Watermark != nil && slices.Equal(w.Tasks[remote].Keys, []string{key})
	})
	server.Close()
	if w, _ := served[application.Windows](t, c, path); len(w.Tasks) != 2 || w.Missing != 2 {
		t.Errorf("without the other instance the windows are %+v, want two tasks missing", w)
	}
}

func TestLateRecordsThatAreNotDroppedAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers, seeds := brokertest.NewCluster(t), strings.Split(brokertest.Seeds, ",")
		client := inputOf(t, 1, 3, kgo.SeedBrokers(seeds...), kgo.Dialer(brokers.Dial))
		top := processor.NewTopology("windows")
		kstream.From(top, topic.Of[string, string]("in")).GroupByKey().Windowed(window.Tumbling(time.Minute)).
			Late(func(late *kstream.KStream[string, string]) { late.Foreach(func(processor.Record[string, string]) {}) }).Count("w")
		_, c := startWatched(t, top, processor.Config{Brokers: seeds, Dial: brokers.Dial})
		for _, ago := range []time.Duration{0, 5 * time.Minute, 10 * time.Minute} {
			client.Produce(t.Context(), &kgo.Record{Key: []byte("ann"), Value: []byte("v"), Timestamp: time.Now().Add(-ago)}, nil)
		}
		brokertest.Await(t, "two records are late", func() bool {
			s, _ := served[application.Status](t, c, application.StatusPath)
			return slices.ContainsFunc(s.Steps, func(s application.Step) bool { return s.Late == 2 })
		})
		if _, ok := served[application.Windows](t, c, "/api/stores/w/windows?"+strings.Repeat("key=a&", 101)); ok {
			t.Error("101 keys are not rejected")
		}
	})
}
