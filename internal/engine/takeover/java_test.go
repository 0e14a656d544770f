// SPDX-License-Identifier: Apache-2.0

package takeover_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// generated is the name that Java gives to the unnamed count of Shop.java, and to its repartition topic.
const generated = "KSTREAM-AGGREGATE-STATE-STORE-0000000015"

var (
	shopInputs = []string{".users", ".clicks", "-by-page-repartition", "-" + generated + "-repartition"}
	tens       = window.Tumbling(10 * time.Second).Grace(2 * time.Second)
	visits     = window.Session(2 * time.Second).Grace(2 * time.Second)
)

// A shop builds topologies over the topics of a world.
type shop struct {
	*processor.Topology
	app    string
	clicks *kstream.KStream[string, string]
}

func (w *world) shop(parts ...func(shop)) *processor.Topology {
	t := processor.NewTopology(w.app)
	s := shop{t, w.app, kstream.From(t, topic.Of[string, string](w.app+".clicks"))}
	for _, add := range parts {
		add(s)
	}
	return t
}

func (s shop) out(name string, results *kstream.KStream[string, string]) {
	results.Map(func(k, v string) (string, string) { return name, k + "=" + v }).To(topic.Of[string, string](s.app + ".out"))
}

// counted is out for a table.
func counted[K any](s shop, name string, t *ktable.KTable[K, int64]) {
	kstream.FromTable(t).Map(func(key K, count opt.V[int64]) (string, string) {
		n := "null"
		if count.OK {
			n = strconv.FormatInt(count.Value, 10)
		}
		return name, keyText(key) + "=" + n
	}).To(topic.Of[string, string](s.app + ".out"))
}

func keyText(key any) string {
	switch k := key.(type) {
	case window.Key[string]:
		return fmt.Sprintf("%s@%d/%d", k.Key, k.Start, k.End)
	case window.SessionKey[string]:
		return fmt.Sprintf("%s@%d/%d", k.Key, k.Start, k.End)
	}
	return key.(string)
}

func second(_, v string) string { return v }
func concat(a, b string) string { return a + b }

func (s shop) page(name string) *kstream.KStream[string, string] {
	return s.clicks.Filter(func(_, page string) bool { return page == name })
}

func (s shop) users() *ktable.KTable[string, string] {
	return ktable.From(s.Topology, "users", topic.Of[string, string](s.app+".users"))
}

func (s shop) counts()  { counted(s, "count", s.clicks.GroupByKey().Count("counts")) }
func (s shop) pages()   { counted(s, "page", s.clicks.GroupBy("by-page", second).Count("pages")) }
func (s shop) names()   { s.out("name", s.clicks.JoinTable(s.users(), second)) }
func (s shop) windows() { counted(s, "window", s.clicks.GroupByKey().Windowed(tens).Count("windows")) }

func (s shop) sessions() {
	counted(s, "session", s.clicks.GroupByKey().Sessions(visits).Count("sessions"))
}

func (s shop) plain() {
	s.counts()
	s.pages()
	s.names()
	counted(s, "pair", s.clicks.GroupBy(generated, concat).Count(generated))
	last := processor.AddRows(s.Topology, state.KeyValue[string, string]("last"))
	s.out("last", s.clicks.ProcessValues("remember", func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
		before, _, err := last.In(pc).Get(r.Key)
		if err != nil {
			return err
		}
		if err := last.In(pc).Put(r.Key, r.Value); err != nil {
			return err
		}
		r.Value = before
		return pc.Forward(r)
	}, last))
}

func (s shop) timed() {
	s.windows()
	s.sessions()
	users := s.clicks.GroupByKey()
	counted(s, "sliding", users.Windowed(window.Sliding(2*time.Second).Grace(2*time.Second)).Count("sliding"))
	counted(s, "final-window", users.Windowed(tens).Emit(window.OnClose).Count("final-windows"))
	counted(s, "final-session", users.Sessions(visits).Emit(window.OnClose).Count("final-sessions"))
	counted(s, "held", users.Windowed(tens).Emit(window.OnClose).Count("held"))
	s.out("join", s.page("a").Join("ab", s.page("b"), window.Within(10*time.Second).Grace(2*time.Second), concat))
}

var (
	epoch = time.Now().Add(-time.Hour).Truncate(time.Minute).UnixMilli() // recent, or Java's retention deletes windows
	users = []string{"ann", "bob", "cyd", "dee", "eve"}
)

// clicks returns a part of the input, 301 ms apart.
func (w *world) clicks(from, to int) (recs []*kgo.Record) {
	for i := from; i < to; i++ {
		rng := rand.New(rand.NewPCG(1, uint64(i)))
		recs = append(recs, record(w.app+".clicks", users[rng.IntN(len(users))], string(rune('a'+rng.IntN(3))), epoch+int64(i)*301))
	}
	return recs
}

// each returns a record for each user.
func (w *world) each(topic, value string, at int64) (recs []*kgo.Record) {
	for _, user := range users {
		recs = append(recs, record(w.app+topic, user, value, epoch+at))
	}
	return recs
}

// uninterrupted returns the results of an application that Java has never run.
func uninterrupted(t *testing.T, addr, app string, input func(*world) []*kgo.Record, parts ...func(shop)) []string {
	w := newWorld(t, addr, "whole-"+app, 2)
	w.send(w.each(".users", "known", -1)...)
	run := w.start(w.shop(parts...), processor.Config{})
	w.drain(run, ".users")
	w.send(input(w)...)
	w.drain(run, shopInputs...)
	w.must(run.Close(w.ctx))
	return w.results()
}

type launcher = func(args ...string) *exec.Cmd

// runJava starts Shop.java. closing tells it to close, and ended waits until the process is gone.
func (w *world) runJava(java launcher, configs ...string) (closing, ended func()) {
	cmd := java(append([]string{
		"bootstrap.servers=" + w.addr, "application.id=" + w.app, "state.dir=" + w.TempDir(),
		"statestore.cache.max.bytes=0", "commit.interval.ms=100",
	}, configs...)...)
	if !slices.Contains(configs, "group.protocol=streams") {
		cmd.Args = append(cmd.Args, "session.timeout.ms=6000", "heartbeat.interval.ms=1000")
	}
	cmd.Stdout, cmd.Stderr = &w.log, &w.log
	in, err := cmd.StdinPipe()
	w.must(err)
	w.must(cmd.Start())
	context.AfterFunc(w.ctx, func() { _ = cmd.Process.Kill() })
	var process sync.WaitGroup
	process.Go(func() {
		if cmd.Wait() != nil {
			w.cancel()
		}
	})
	w.Cleanup(process.Wait)
	return func() { w.must(in.Close()) }, process.Wait
}

// firstHalf has Java process the users, and the clicks up to the middle of a window.
func (w *world) firstHalf() {
	w.send(w.each(".users", "known", -1)...)
	w.drain(nil, ".users")
	w.send(w.clicks(0, 120)...)
	w.drain(nil, shopInputs...)
}

// TestIntegrationJavaIsTakenOver has Kafka Streams process half of the input and Millrace the rest. Their results together are those of
// a run without the change. MILLRACE_TIER=long adds Apache Kafka, and more ways to run and to end Java.
func TestIntegrationJavaIsTakenOver(t *testing.T) {
	java := kafkatest.Java(t, "testdata/Shop.java")
	const optimized, once = "topology.optimization=reuse.ktable.source.topics", "processing.guarantee=exactly_once_v2"
	t.Run("bundled-closed", func(t *testing.T) { takeOverShop(t, java, bundled(t), "closed", optimized) })
	if !testkit.Long() {
		return
	}
	t.Run("bundled-killed", func(t *testing.T) { takeOverShop(t, java, bundled(t), "killed", once) })
	t.Run("bundled-odd", func(t *testing.T) { refuseOddStores(t, java, bundled(t)) })
	t.Run("bundled-back", func(t *testing.T) { goBack(t, java, bundled(t)) })
	for app, config := range map[string]string{"closed": optimized, "killed": once, "streams": "group.protocol=streams", "headers": "dsl.store.format=HEADERS"} {
		t.Run("kafka-"+app, func(t *testing.T) { takeOverShop(t, java, kafkatest.Shared(t).Addr, app, config) })
	}
}

func takeOverShop(t *testing.T, java launcher, addr, app, config string) {
	w := newWorld(t, addr, app, 2)
	cfg := processor.Config{TakeOverWithout: []string{app + "-hold-store-changelog"}} // OnClose is in the place of suppress
	fatal := func(*world) []*kgo.Record { return nil }
	if app == "killed" {
		cfg.Guarantee = processor.ExactlyOnce
		fatal = func(w *world) []*kgo.Record {
			return slices.Concat(w.clicks(120, 130), w.each(".clicks", "halt", 39_000))
		}
	}
	rest := func(w *world) []*kgo.Record { // it begins in a closed window that the stores still have
		return slices.Concat(w.each(".clicks", "late", 29_000), w.clicks(130, 240))
	}
	closing, ended := w.runJava(java, config)
	w.firstHalf()
	run := w.start(w.shop(shop.plain, shop.timed), cfg)
	w.await("the wait for Java", func() bool {
		w.must(run.Err())
		return strings.Contains(w.log.String(), "waiting for Kafka Streams to leave")
	})
	if app == "killed" {
		w.send(fatal(w)...)
	} else {
		closing()
	}
	ended()
	w.send(rest(w)...)
	w.drain(run, shopInputs...)
	w.must(run.Close(w.ctx))
	all := func(w *world) []*kgo.Record { return slices.Concat(w.clicks(0, 120), fatal(w), rest(w)) }
	want := uninterrupted(t, addr, app, all, shop.plain, shop.timed)
	w.wantResults(want...)
	t.Logf("%d results", len(want))
}

func refuseOddStores(t *testing.T, java launcher, addr string) {
	w := newWorld(t, addr, "odd", 1)
	w.runJava(java, "shop=odd")
	w.firstHalf()
	w.drain(nil, "-fk-subscription-registration-topic", "-fk-subscription-response-topic")
	w.wantRefusal(w.shop(func(s shop) {
		s.users()
		s.clicks.ToTable("last").Suppress("hold-store", ktable.UntilTimeLimit(time.Hour))
		s.clicks.ToTable("versions")
		s.clicks.Join("ab", s.page("none"), window.Within(time.Hour), concat)
	}), processor.Config{}, "delete the topic odd-hold-store-changelog", "is versioned", `"fk-subscription-store" has state`, `"ab-left-shared-join-store" has state`)
}

// goBack has Java and Millrace take turns with key-value stores.
func goBack(t *testing.T, java launcher, addr string) {
	w := newWorld(t, addr, "back", 2)
	w.send(w.each(".users", "known", -1)...)
	for from := 0; from < 200; from += 100 {
		closing, ended := w.runJava(java, "shop=plain")
		w.drain(nil, ".users")
		w.send(w.clicks(from, from+50)...)
		w.drain(nil, shopInputs...)
		closing()
		ended()
		w.send(w.clicks(from+50, from+100)...)
		run := w.start(w.shop(shop.plain), processor.Config{})
		w.drain(run, shopInputs...)
		w.must(run.Close(w.ctx))
	}
	w.wantResults(uninterrupted(t, addr, "back", func(w *world) []*kgo.Record { return w.clicks(0, 200) }, shop.plain)...)
}
