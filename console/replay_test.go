// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Any instance replays any dead letter, once, if commands are allowed.
func TestDeadLettersAreReplayedFromAnyInstance(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var broken atomic.Bool
	broken.Store(true)
	start := func(control bool) *millrace.Instance {
		top := processor.NewTopology("replayed")
		kstream.From(top, topic.Of[string, string]("in")).TryMapValues(func(v string) (string, error) {
			if broken.Load() {
				return "", errors.New("the service is down")
			}
			return v, nil
		}).OnError(processor.DeadLetter("letters")).To(topic.Of[string, string]("out"))
		cfg := millrace.Config{Brokers: []string{b.Addr()}, Partitions: 4, HTTP: "127.0.0.1:0", Control: control}
		cfg.Engine.Guarantee, cfg.Engine.Logger = processor.ExactlyOnce, slog.New(slog.DiscardHandler)
		i, err := millrace.Start(t.Context(), top, cfg)
		if err != nil {
			t.Fatal(err)
		}
		return i
	}
	instances := []*millrace.Instance{start(true), start(true)}
	for _, i := range instances {
		defer closeInstance(t, i)
		for len(i.App.Progress().Tasks) != 2 || i.App.State() != processor.Running || len(i.App.Hosts()) != 2 {
			if t.Context().Err() != nil {
				t.Fatal("the tasks are not shared")
			}
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumeTopics("letters", "out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	next := func(n int) (recs []*kgo.Record) {
		for len(recs) < n && t.Context().Err() == nil {
			recs = append(recs, client.PollFetches(t.Context()).Records()...)
		}
		return recs
	}
	for p := range int32(4) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: p, Key: []byte("k"), Value: fmt.Append(nil, p)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	letters := next(4)
	place := func(l *kgo.Record) string {
		return fmt.Sprintf(`{"topic": %q, "partition": %d, "offset": %d}`, l.Topic, l.Partition, l.Offset)
	}
	for n, l := range letters { // while the cause lasts, the response names the new letter
		status, text := post(t, instances[0].ConsoleURL(), place(l))
		letters[n] = next(1)[0]
		want := fmt.Sprintf(`"again":{"topic":"letters","partition":%d,"offset":%d,"message":"the service is down"}`, letters[n].Partition, letters[n].Offset)
		if status != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("letter %d fails again: %d %s, want %s", n, status, text, want)
		}
	}
	other := &asked{Instance: instances[1]}
	counts := get[cluster.Page[cluster.LetterCount]](t, other, "api/letters", nil).Items
	if want := []cluster.LetterCount{{Topic: "letters", Letters: 8, Replayed: 4}}; !slices.Equal(counts, want) {
		t.Errorf("the counts are %+v, want %+v", counts, want)
	}
	for _, r := range get[cluster.Found](t, other, "api/topics/letters/records", nil).Records {
		if isNew := slices.ContainsFunc(letters, func(l *kgo.Record) bool { return l.Partition == r.Partition && l.Offset == r.Offset }); r.Replayed == isNew {
			t.Errorf("letter %d:%d: replayed = %t", r.Partition, r.Offset, r.Replayed)
		}
	}
	broken.Store(false)
	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		for n, l := range letters {
			if got, text := post(t, instances[n%2].ConsoleURL(), place(l)); got != status || strings.Contains(text, `"again"`) || strings.Contains(text, `"unsure"`) {
				t.Errorf("letter %d: %d %s, want %d", n, got, text, status)
			}
		}
	}
	values := map[string]int{}
	for _, r := range next(4) {
		values[r.Topic+string(r.Value)]++
	}
	if want := map[string]int{"out0": 1, "out1": 1, "out2": 1, "out3": 1}; fmt.Sprint(values) != fmt.Sprint(want) {
		t.Errorf("results %v, want %v", values, want)
	}
	if got, text := post(t, instances[0].ConsoleURL(), `{"topic": "in", "partition": 0, "offset": 0}`); got != http.StatusUnprocessableEntity {
		t.Errorf("a record that is no dead letter: %d %s", got, text)
	}
	reader := start(false)
	defer closeInstance(t, reader)
	if got, text := post(t, reader.ConsoleURL(), `{"topic": "letters", "partition": 0, "offset": 0}`); got != http.StatusMethodNotAllowed {
		t.Errorf("without commands: %d %s", got, text)
	}
}

func closeInstance(t *testing.T, i *millrace.Instance) {
	t.Helper()
	if err := i.Close(context.WithoutCancel(t.Context())); err != nil {
		t.Error(err)
	}
}

func post(t *testing.T, url, text string) (status int, answer string) {
	t.Helper()
	resp, err := http.Post(url+"api/replay", "application/json", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}
