// SPDX-License-Identifier: Apache-2.0

//go:build unix

package operators

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

type payment struct {
	ID      int64   `json:"id"`
	Kind    int     `json:"kind"`
	Amount  float64 `json:"amount"`
	Country string  `json:"country"`
}

// A ruleLoad is a backlog of 10,000 payments per second of event time, and rules over their kinds.
type ruleLoad struct{ rules, kinds, keys, events int }

// BenchmarkRules compares the CPU time of rules from a topic with that of the same patterns in the program. It includes
// the start of the application, and the broker.
func BenchmarkRules(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // as millrace.Main does
	for _, l := range []ruleLoad{{1, 5, 1000, 500_000}, {10, 20, 100_000, 500_000}, {1000, 1000, 20_000, 200_000}, {1000, 200, 20_000, 200_000}} {
		b.Run(fmt.Sprintf("rules=%d/kinds=%d/keys=%d", l.rules, l.kinds, l.keys), func(b *testing.B) {
			quiet := slog.New(slog.DiscardHandler)
			cluster, err := broker.Open(b.Context(), broker.Config{Dir: b.TempDir(), Listen: "127.0.0.1:0", Logger: quiet})
			if err != nil {
				b.Fatal(err)
			}
			defer cluster.Close()
			l.send(b, cluster.Addr())
			took, runs := map[bool]time.Duration{}, 0
			for b.Loop() {
				for _, fixed := range []bool{true, false} {
					runs++
					cfg := millrace.Config{Brokers: []string{cluster.Addr()}, Data: b.TempDir(), Partitions: 4, Engine: processor.Config{Logger: quiet}}
					began := cpuTime(b)
					if _, err := millrace.RunToEnd(b.Context(), l.topology(b, fmt.Sprint("run", runs), fixed), cfg, processor.End{}); err != nil {
						b.Fatal(err)
					}
					took[fixed] += cpuTime(b) - began
				}
			}
			b.ReportMetric(float64(took[true].Microseconds())/float64(b.N*l.events), "fixed-µs/event")
			b.ReportMetric(took[false].Seconds()/took[true].Seconds(), "rules/fixed")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// texts returns the patterns. The name of each is "rule-" and its index.
func (l ruleLoad) texts() (all []string) {
	r := rand.New(rand.NewPCG(1, 1))
	shapes := []string{"a:k%d -> b:k%d -> c:k%d within 10s", "a:k%d{2} without k%d -> c:k%d within 10s skip past last", "a:k%d -> !b:k%d -> c:k%d within 10s"}
	for i := range l.rules {
		all = append(all, fmt.Sprintf(shapes[i%len(shapes)], r.IntN(l.kinds), r.IntN(l.kinds), r.IntN(l.kinds)))
	}
	return all
}

func (l ruleLoad) send(b *testing.B, addr string) {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	for name, partitions := range map[string]int32{"rules": 1, "payments": 4} {
		if _, err := kadm.NewClient(client).CreateTopic(b.Context(), partitions, 1, map[string]*string{"retention.ms": new("-1")}, name); err != nil {
			b.Fatal(err)
		}
	}
	var records []*kgo.Record
	r, start := rand.New(rand.NewPCG(2, 1)), time.Now().Add(-time.Hour)
	for i, text := range l.texts() {
		records = append(records, &kgo.Record{Topic: "rules", Key: fmt.Append(nil, "rule-", i), Value: fmt.Appendf(nil, `{"pattern":%q}`, text), Timestamp: start})
	}
	for i := range l.events {
		value := fmt.Appendf(nil, `{"id":%d,"kind":%d,"amount":%d.5,"country":"NO"}`, i, r.IntN(l.kinds), r.IntN(900))
		at := start.Add(time.Duration(i) * 100 * time.Microsecond)
		records = append(records, &kgo.Record{Topic: "payments", Key: fmt.Append(nil, "card-", r.IntN(l.keys)), Value: value, Timestamp: at})
	}
	if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
}

func (l ruleLoad) topology(b *testing.B, app string, fixed bool) *processor.Topology {
	b.Helper()
	conditions, patterns := cep.Conditions[payment]{}, cep.Patterns[payment]{}
	for kind := range l.kinds {
		conditions[fmt.Sprint("k", kind)] = cep.If(func(p payment) bool { return p.Kind == kind })
	}
	t := processor.NewTopology(app)
	in, out := kstream.From(t, topic.JSON[string, payment]("payments")).GroupByKey(), topic.Of[string, string]("found")
	if !fixed {
		cep.DetectFrom(in, "found", cep.Rules[payment]{Topic: "rules", Conditions: conditions}, cep.Match[payment].Pattern).To(out)
		return t
	}
	for i, text := range l.texts() {
		p, err := cep.Parse(text, conditions)
		if err != nil {
			b.Fatal(err)
		}
		patterns[fmt.Sprint("rule-", i)] = p
	}
	cep.DetectAll(in, "found", patterns, cep.Match[payment].Pattern).To(out)
	return t
}
