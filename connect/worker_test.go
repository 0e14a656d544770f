// SPDX-License-Identifier: Apache-2.0

//go:build unix

package connect_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestRecordsPassOnceThroughFailuresOfSourceAndSink(t *testing.T) {
	t.Parallel()
	b, to := connecttest.Broker(t), newStore()
	b.CreateTopic("numbers", 3)
	w := start(t, b, connect.Config{Plugins: plugins(to), Connectors: connectors{
		"in":  {"connector.class": "test", "topic": "numbers", "parts": "4", "count": "10", "tasks.max": "2", "fail": "midway"},
		"out": {"connector.class": "test", "topics": "numbers", "lose.answers": "true", "offset.flush.interval.ms": "1"},
	}})
	s := awaitStatus(t, w, "in", func(s connect.TaskStatus) bool { return s.Finished })
	if s.Tasks[0].Restarts+s.Tasks[1].Restarts == 0 || s.Tasks[0].Records+s.Tasks[1].Records != 40 {
		t.Errorf("the source's tasks are %+v, want restarts and 40 records", s.Tasks)
	}
	connecttest.Await(t, "the sink", func() error { return w.Drain(t.Context()) })
	must(t, counted(values(b.Records("numbers")), 4, 10))
	must(t, counted(to.all(), 4, 10))
}

func TestASourceGoesOnWhereItWasAfterKillsPausesAndOtherNumbersOfTasks(t *testing.T) {
	t.Parallel()
	b, random := connecttest.Broker(t), testkit.Rand(t)
	b.CreateTopic("numbers", 3)
	const parts = 8
	source := func(tasks, count int) connectors {
		return connectors{"in": {
			"connector.class": "test", "topic": "numbers", "parts": strconv.Itoa(parts), "count": strconv.Itoa(count), "pace": "2ms", "tasks.max": strconv.Itoa(tasks),
		}}
	}
	progress := func() {
		t.Helper()
		before := len(b.Records("numbers"))
		connecttest.Await(t, "more records", func() error {
			if len(b.Records("numbers")) == before {
				return errors.New("none come")
			}
			return nil
		})
		<-time.After(time.Duration(random.IntN(100)) * time.Millisecond) // a random moment of a transaction
	}
	rounds := 3
	if testkit.Long() {
		rounds = 30
	}
	for round := range rounds {
		old := connecttest.NamedWorker(t, b.Addr, "one", source(3-round%3, 1e9))
		progress()
		old.Kill()
		old.Start()
		progress()
		old.Signal(syscall.SIGSTOP)
		successor := connecttest.NamedWorker(t, b.Addr, "one", source(1+(round+1)%3, 1e9))
		progress()
		old.Signal(syscall.SIGCONT) // with an open transaction, and parts that are another task's
		progress()
		old.Kill()
		successor.Kill()
	}
	count := len(b.Records("numbers"))/2 + 500 // more than any part has
	last := source(2, count)
	last["in"]["pace"] = "0"
	w := start(t, b, connect.Config{ID: "one", Connectors: last})
	connecttest.Await(t, "the end of the source", func() error { return w.Drain(t.Context()) })
	connecttest.Await(t, "the last markers", func() error {
		if n := len(b.Records("numbers")); n < parts*count {
			return fmt.Errorf("%d of %d records are there", n, parts*count)
		}
		return nil
	})
	must(t, counted(values(b.Records("numbers")), parts, count))
}

func TestTasksSpreadOverWorkersAndMoveWhenOneLeaves(t *testing.T) {
	t.Parallel()
	b, to := connecttest.Broker(t), newStore()
	b.CreateTopic("numbers", 4)
	one := start(t, b, connect.Config{ID: "one", Plugins: plugins(to)})
	source := config{"connector.class": "test", "topic": "numbers", "parts": "8", "count": "1000000", "pace": "5ms", "tasks.max": "4"}
	must(t, one.Create(t.Context(), "in", source, connect.Running))
	must(t, one.Create(t.Context(), "out", config{"connector.class": "test", "topics": "numbers", "tasks.max": "2"}, connect.Running))
	awaitStatus(t, one, "in", func(s connect.TaskStatus) bool { return s.Records > 0 })

	two := start(t, b, connect.Config{ID: "two", Plugins: plugins(to)})
	connecttest.Await(t, "three tasks on each worker", func() error {
		all, err := two.Statuses(t.Context())
		running := map[string]int{}
		for _, s := range all {
			for _, task := range s.Tasks {
				running[task.Worker+" "+string(task.State)]++
			}
		}
		if err == nil && (running["one RUNNING"] != 3 || running["two RUNNING"] != 3) {
			err = fmt.Errorf("they are %v", running)
		}
		return err
	})
	must(t, one.Close())
	s := awaitStatus(t, two, "in", func(s connect.TaskStatus) bool { return s.Worker == "two" && s.Records > 0 })
	if slices.ContainsFunc(s.Tasks, func(s connect.TaskStatus) bool { return s.Restarts > 0 }) {
		t.Errorf("a task has failed by moving: %+v", s.Tasks)
	}

	must(t, two.SetState(t.Context(), "in", connect.Paused))
	awaitStatus(t, two, "in", in(connect.Paused))
	count := len(b.Records("numbers"))/2 + 100
	must(t, two.Patch(t.Context(), "in", map[string]*string{"count": new(strconv.Itoa(count)), "pace": nil}))
	must(t, two.SetState(t.Context(), "in", connect.Running))
	must(t, two.Drain(t.Context()))
	must(t, counted(to.all(), 8, count))
}

func TestTheOlderOfTwoWorkersWithOneIDEnds(t *testing.T) {
	t.Parallel()
	b := connecttest.Broker(t)
	older := start(t, b, connect.Config{})
	connecttest.Await(t, "the group", older.Ready)
	newer := start(t, b, connect.Config{})
	<-older.Done()
	if err := older.Close(); !errors.Is(err, connect.ErrReplaced) {
		t.Errorf("the older ends with %v, want ErrReplaced", err)
	}
	connecttest.Await(t, "the group", newer.Ready)
}

func TestARestartedWorkerFirstRetractsThatItsSourceWasExhausted(t *testing.T) {
	t.Parallel()
	const topic, key = "millrace-connect-status", "status-task-in-0"
	b := connecttest.Broker(t)
	b.CreateTopic("numbers", 1)
	cfg := connect.Config{ID: "one", Connectors: connectors{"in": {"connector.class": "test", "topic": "numbers", "parts": "1", "count": "1"}}}
	must(t, start(t, b, cfg).Close())
	const killed = `{"connector":"in","id":0,"state":"RUNNING","worker_id":"one","finished":true}`
	b.Produce(connect.Record{Topic: topic, Key: []byte(key), Value: []byte(killed)})
	start(t, b, cfg)
	reports := values(slices.DeleteFunc(b.Records(topic), func(r connect.Record) bool { return string(r.Key) != key }))
	if after := reports[slices.Index(reports, killed)+1:]; len(after) == 0 || after[0] != "" {
		t.Errorf("the killed worker's report is followed by %q, want a tombstone", after)
	}
}

func TestASourceThatIsShutOutSaysSo(t *testing.T) {
	t.Parallel()
	b := connecttest.Broker(t)
	w := start(t, b, connect.Config{Connectors: connectors{"in": {"connector.class": "test", "topic": "numbers", "count": "1000000", "pace": "1ms"}}})
	awaitStatus(t, w, "in", func(s connect.TaskStatus) bool { return s.Records > 0 })
	open, err := kadm.NewClient(b.Client()).ListTransactions(t.Context(), nil, nil)
	must(t, err)
	awaitStatus(t, w, "in", func(s connect.TaskStatus) bool {
		for id := range open {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = &id, 10_000
			_, _ = req.RequestWith(t.Context(), b.Client()) // the next look tries again
		}
		return strings.HasPrefix(s.Trace, "another run of source in has taken over")
	})
}

func TestAFailedTaskTellsWhyAndReadsItsSecretAgain(t *testing.T) {
	t.Setenv("CONNECT_TEST_FAIL", "always")
	b, registry := connecttest.Broker(t), prometheus.NewPedanticRegistry()
	w := start(t, b, connect.Config{Metrics: registry, Connectors: connectors{
		"in":     {"connector.class": "test", "topic": "numbers", "count": "3", "secret": "hunter2", "fail": "${env:CONNECT_TEST_FAIL}"},
		"broken": {"connector.class": "test", "topic": "numbers", "count": "3", "fail": "panic"},
	}})
	s := awaitStatus(t, w, "in", func(s connect.TaskStatus) bool { return s.Restarts > 1 }).Tasks[0]
	if s.State != connect.Failed || s.Trace != "the password [hidden] is wrong" || s.RetryAt == 0 {
		t.Errorf("the task is %+v", s)
	}
	if s := awaitStatus(t, w, "broken", in(connect.Failed)).Tasks[0]; !strings.Contains(s.Trace, "panic: out of order") {
		t.Errorf("the trace of a panic is %q", s.Trace)
	}
	t.Setenv("CONNECT_TEST_FAIL", "")
	if s := awaitStatus(t, w, "in", func(s connect.TaskStatus) bool { return s.Finished }).Tasks[0]; s.State != connect.Running || s.Trace != "" {
		t.Errorf("the mended task is %+v", s)
	}
	families, err := registry.Gather()
	must(t, err)
	sums := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			sums[f.GetName()] += m.GetCounter().GetValue()
		}
	}
	if sums["millrace_connect_records_total"] != 3 || sums["millrace_connect_task_restarts_total"] < 3 {
		t.Errorf("the counters are %v", sums)
	}
}

func TestBadRecordsBecomeDeadLettersAsTheirTopicHadThem(t *testing.T) {
	t.Parallel()
	b, to := connecttest.Broker(t), newStore()
	for _, value := range []string{"[a]", "[bad]", "[b]", "[odd]", "[c]", "[skip]"} {
		b.Produce(connect.Record{Topic: "words", Key: []byte("k"), Value: []byte(value)})
	}
	w := start(t, b, connect.Config{Plugins: plugins(to), Connectors: connectors{"out": {
		"connector.class": "test", "topics.regex": "wor.s", "whole": "true", "value.converter": "brackets", "errors.deadletterqueue.topic.name": "dead",
		"transforms": "first, second", "predicates": "b", "predicates.b.type": "ValueIs", "predicates.b.value": "b",
		"transforms.first.type": "Edit", "transforms.first.topic": "-routed", "transforms.first.fail": "odd", "transforms.first.drop": "skip",
		"transforms.second.type": "Edit", "transforms.second.value": "!", "transforms.second.predicate": "b", "transforms.second.negate": "true",
	}}})
	must(t, w.Drain(t.Context()))
	if diff := cmp.Diff([]string{"words-routed k a!", "words-routed k b", "words-routed k c!"}, to.all()); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(map[connect.Partition]int64{{Topic: "words"}: 5}, to.offsets); diff != "" {
		t.Errorf("offsets in the target (-want +got):\n%s", diff)
	}
	want := []string{"[bad] words 1 TASK_PUT record 1 of words-0: the target dislikes it", "[odd] words 3 TRANSFORMATION record 3 of words-0: transforms.first: it can't be edited"}
	if diff := cmp.Diff(want, deadLetters(b, "topic", "offset", "stage", "exception.message")); diff != "" {
		t.Errorf("dead letters (-want +got):\n%s", diff)
	}
}

func deadLetters(b *connecttest.Cluster, headers ...string) (letters []string) {
	for _, r := range b.Records("dead") {
		letter := string(r.Value)
		for _, name := range headers {
			value, _ := r.Headers.Get("__connect.errors." + name)
			letter += " " + string(value)
		}
		letters = append(letters, letter)
	}
	slices.Sort(letters)
	return letters
}

func TestABadRecordStopsASinkThatToleratesNone(t *testing.T) {
	t.Parallel()
	b, to := connecttest.Broker(t), newStore()
	b.Produce(connect.Record{Topic: "words", Value: []byte("bad")}, connect.Record{Topic: "words", Value: []byte("good")})
	w := start(t, b, connect.Config{Plugins: plugins(to), Connectors: connectors{"out": {"connector.class": "test", "topics": "words"}}})
	if err := w.Drain(t.Context()); err == nil || !strings.Contains(err.Error(), "record 0 of words-0: the target dislikes it") || len(to.all()) > 0 {
		t.Errorf("Drain = %v with rows %q, want the record's error and no rows", err, to.all())
	}
}

func TestASourceLaysAsideWhatItsTopicCannotTake(t *testing.T) {
	t.Parallel()
	for _, atLeastOnce := range []bool{false, true} {
		b := connecttest.Broker(t)
		w := start(t, b, connect.Config{AtLeastOnce: atLeastOnce, Connectors: connectors{"in": {
			"connector.class": "test", "topic": "numbers", "count": "4", "keyless": "true", "value.converter": "brackets",
			"topic.creation.default.partitions": "3", "topic.creation.default.max.message.bytes": "5000", "errors.deadletterqueue.topic.name": "dead",
			"transforms": "odd,long", "transforms.odd.type": "Edit", "transforms.odd.fail": "0:1",
			"transforms.long.type": "Edit", "transforms.long.pad": "5000", "transforms.long.predicate": "p",
			"predicates": "p", "predicates.p.type": "ValueIs", "predicates.p.value": "0:2",
		}}})
		must(t, w.Drain(t.Context()))
		connecttest.Await(t, "the markers", func() error {
			got := slices.Concat(values(b.Records("numbers")), deadLetters(b, "stage"))
			if diff := cmp.Diff([]string{"[0:0]", "[0:3]", "0:1 TRANSFORMATION", "0:2 KAFKA_PRODUCE"}, got); diff != "" {
				return errors.New(diff)
			}
			return nil
		})
	}
}

func TestDrainOpensASinkWhoseGroupIsAtTheEnd(t *testing.T) {
	t.Parallel()
	b, to := connecttest.Broker(t), newStore()
	b.Produce(connect.Record{Topic: "words", Value: []byte("a")}, connect.Record{Topic: "words", Value: []byte("b")})
	for _, want := range [][]string{{"a", "b"}, {"b"}} {
		w := start(t, b, connect.Config{Plugins: plugins(to), Connectors: connectors{"out": {"connector.class": "test", "topics": "words"}}})
		must(t, w.Drain(t.Context()))
		if got := to.take(); !slices.Equal(got, want) {
			t.Fatalf("rows %q, want %q", got, want)
		}
		must(t, w.Close())
		to.offsets[connect.Partition{Topic: "words"}] = 1 // as from a backup
	}
}

func TestAWorkerEndsAndNamesItsDeletedTopic(t *testing.T) {
	t.Parallel()
	b, workers := connecttest.Broker(t), map[string]*connect.Worker{}
	for _, kind := range []string{"offsets", "configs", "status"} {
		workers[kind+"-"+kind] = start(t, b, connect.Config{Group: kind})
	}
	for name, w := range workers {
		connecttest.Await(t, "the group", w.Ready)
		_, err := kadm.NewClient(b.Client()).DeleteTopic(t.Context(), name)
		must(t, err)
	}
	for name, w := range workers {
		<-w.Done()
		if err := w.Err(); err == nil || !strings.HasPrefix(err.Error(), "topic "+name+": it was deleted") || strings.Count(err.Error(), "deleted") > 1 {
			t.Errorf("the worker ends with %v, want it to name only %s", err, name)
		}
	}
}
