// SPDX-License-Identifier: Apache-2.0

//go:build unix

package operators

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// An event's kind is its value modulo ruleKinds. Each rule is "one kind, followed by another within ruleSpan ms".
const (
	ruleCount = 1000
	ruleKinds = 100
	ruleSpan  = 2 * second
)

// changing finds the matches of the rules in a topic, and writes them to the topic with the application's name. The
// replay also detects the partial matches that time out, and ignores them.
func changing(app string) *processor.Topology {
	from := cep.Rules[int64]{Topic: "changes", Conditions: cep.Conditions[int64]{}}
	for kind := range int64(ruleKinds) {
		from.Conditions[fmt.Sprint("k", kind)] = cep.If(func(v int64) bool { return v%ruleKinds == kind })
	}
	show := func(m cep.Match[int64]) string {
		return fmt.Sprintf("%s %d %d %s", m.Pattern(), m.Version(), m.Since().UnixMilli(), values(m))
	}
	t := processor.NewTopology(app)
	events, out := kstream.From(t, topic.Of[string, int64]("events")).GroupByKey(), topic.Of[string, string](app)
	if app == "replay" {
		found, _ := cep.DetectFromExpired(events, "found", from, show, show)
		found.To(out)
	} else {
		cep.DetectFrom(events, "found", from, show).To(out)
	}
	return t
}

// TestRuledInstance is an instance in a process of its own, until its input ends.
func TestRuledInstance(t *testing.T) {
	addr := os.Getenv(killedBroker)
	if addr == "" {
		t.Skip("the process that TestRulesThroughKills starts")
	}
	cfg := millrace.Config{Brokers: []string{addr}, Data: os.Getenv(killedData), Partitions: 6}
	cfg.Engine.SessionTimeout = 3 * time.Second
	in, err := millrace.Start(t.Context(), changing("live"), cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	if err := in.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// A thousand rules change ten times a second, while events arrive and one of three instances after the other is killed.
// Each match is committed once, and a new application finds the same matches in the same topics.
func TestRulesThroughKills(t *testing.T) {
	instances := startVictims(t, "TestRuledInstance")
	ctx, cancel := context.WithTimeout(t.Context(), patience+time.Duration(instances.kills)*6*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(instances.addr), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ticks := ruleTicks(rand.New(rand.NewPCG(1, 1)), instances.kills*int(killPause/tickLength))
	want := ruleMatches(ticks)

	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { expectOnce(ctx, t, instances.addr, "live", want) })
	pace := time.NewTicker(tickLength)
	defer pace.Stop()
	for i, tick := range ticks {
		<-pace.C
		if err := tick.send(ctx, client); err != nil {
			t.Fatal(err)
		}
		if i%int(killPause/tickLength) == 1 && instances.kills > 0 {
			instances.kill(t)
		}
	}
	wg.Wait()

	cfg := millrace.Config{Brokers: []string{instances.addr}, Data: t.TempDir(), Partitions: 6}
	replay, err := millrace.Start(ctx, changing("replay"), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replay.Close(context.Background()) }()
	expectOnce(ctx, t, instances.addr, "replay", want)
	t.Logf("%d matches", len(want))
}

// expectOnce reads the committed records of a topic until it has seen all that are wanted.
func expectOnce(ctx context.Context, t *testing.T, addr, name string, want map[string]bool) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(name), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	for got := map[string]bool{}; len(got) < len(want); {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Errorf("%s: %d of %d matches are missing", name, len(want)-len(got), len(want))
			return
		}
		for r := range fetches.RecordsAll() {
			match := string(r.Key) + " " + string(r.Value)
			if !want[match] || got[match] {
				t.Errorf("%s: match %s is wrong, or has come twice", name, match)
				return
			}
			got[match] = true
		}
	}
}

const tickLength = 100 * time.Millisecond

// A ruleTick is what is sent in a tenth of a second: first the versions, and then the events.
type ruleTick struct {
	versions []*ruleVersion
	events   []record
}

type ruleVersion struct {
	name                string
	number, from, until int64
	first, then         int64 // kinds
}

func (tick ruleTick) send(ctx context.Context, client *kgo.Client) error {
	var versions, events []*kgo.Record
	for _, v := range tick.versions {
		value := fmt.Appendf(nil, `{"version":%d,"pattern":"a:k%d -> b:k%d within %dms"}`, v.number, v.first, v.then, ruleSpan)
		versions = append(versions, &kgo.Record{Topic: "changes", Key: []byte(v.name), Value: value, Timestamp: time.UnixMilli(v.from)})
	}
	for _, e := range tick.events {
		events = append(events, e.to("events"))
	}
	if err := client.ProduceSync(ctx, versions...).FirstErr(); err != nil {
		return err
	}
	return client.ProduceSync(ctx, events...).FirstErr()
}

// ruleTicks returns n ticks. The first has all rules, and each other changes one.
func ruleTicks(rng *rand.Rand, n int) []ruleTick {
	ticks, latest := make([]ruleTick, n), make([]*ruleVersion, ruleCount)
	start, count := time.Now().Add(-24*time.Hour).UnixMilli(), int64(0)
	for i := range ticks {
		tick, now := &ticks[i], start+int64(i)*tickLength.Milliseconds()
		changed := rng.IntN(ruleCount)
		for rule, before := range latest {
			if before != nil && rule != changed {
				continue
			}
			v := &ruleVersion{fmt.Sprint("rule-", rule), int64(i + 1), now, math.MaxInt64, rng.Int64N(ruleKinds), rng.Int64N(ruleKinds)}
			if before != nil {
				before.until = now
			}
			latest[rule], tick.versions = v, append(tick.versions, v)
		}
		for ms := range int64(50) {
			count++
			tick.events = append(tick.events, record{fmt.Sprint("key-", rng.IntN(60)), count*ruleKinds + rng.Int64N(ruleKinds), now + 2*ms})
		}
	}
	return ticks
}

// ruleMatches finds the matches naively.
func ruleMatches(ticks []ruleTick) map[string]bool {
	var events []record
	byFirst, want := map[int64][]*ruleVersion{}, map[string]bool{}
	for _, tick := range ticks {
		events = append(events, tick.events...)
		for _, v := range tick.versions {
			byFirst[v.first] = append(byFirst[v.first], v)
		}
	}
	for i, a := range events {
		for _, v := range byFirst[a.value%ruleKinds] {
			for _, b := range events[i+1:] {
				if a.at < v.from || a.at >= v.until || b.at >= a.at+ruleSpan {
					break
				}
				if b.key == a.key && b.value%ruleKinds == v.then {
					want[fmt.Sprintf("%s %s %d %d %d %d", a.key, v.name, v.number, v.from, a.value, b.value)] = true
					break
				}
			}
		}
	}
	return want
}
