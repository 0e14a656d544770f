// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/processor"
)

// patience bounds what takes seconds on an idle machine.
const patience = testkit.Patience

func TestOperatorsOnTheBundledBroker(t *testing.T) {
	for _, g := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			if g == processor.ExactlyOnce && !testkit.Long() {
				t.Skip("TestIntegrationOperatorsOnKafka has this guarantee: both run with MILLRACE_TIER=long")
			}
			testOperators(t, millrace.Config{Data: t.TempDir(), Engine: processor.Config{Guarantee: g}})
		})
	}
}

func TestIntegrationOperatorsOnKafka(t *testing.T) {
	testOperators(t, millrace.Config{
		Data: t.TempDir(), Brokers: []string{kafkatest.Shared(t).Addr}, Partitions: 4, Engine: processor.Config{Guarantee: processor.ExactlyOnce},
	})
}

func TestIntegrationOperatorsWithRedpandasVersions(t *testing.T) {
	testkit.Integration(t)
	testOperators(t, millrace.Config{Data: t.TempDir(), Brokers: []string{brokerproxy.Redpanda().Start(t)}, Partitions: 4})
}

// A run is an application that is closed and started again now and then.
type run struct {
	t      *testing.T
	cfg    millrace.Config
	seen   *effects
	in     *millrace.Instance
	client *kgo.Client
}

// testOperators runs all operations. At its restarts the application is rescaled to the numbers of partitions, if any are given.
func testOperators(t *testing.T, cfg millrace.Config, partitions ...int32) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cfg.Engine.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	r := &run{t: t, cfg: cfg, seen: &effects{done: map[string][]result{}}}
	r.start(ctx)
	defer func() { r.close() }()
	if err := r.in.CreateTopics(ctx, 4, "chosen-even", "chosen-odd", "region-north", "region-south"); err != nil {
		t.Fatal(err)
	}
	input := phases()
	r.send(ctx, references(time.UnixMilli(input[0].clicks[0].at-hour))...)
	r.await(ctx, "names", "colours")
	unread := 0 // records of the phase that were sent before a rescale
	for i, p := range input {
		if i == 1 {
			r.send(ctx, &kgo.Record{Topic: "clicks", Key: []byte("bad"), Value: []byte("bad")})
		}
		r.send(ctx, merged(p)[unread:]...)
		unread = 0
		r.await(ctx, "clicks", "visits", "-repartition")
		if p.restart {
			r.close()
			if len(partitions) > 0 {
				unread = r.rescale(ctx, partitions[i], merged(input[i+1]))
			}
			r.start(ctx)
		}
	}
	clicks, visits := all(input)
	got := r.outputs(ctx)
	for _, o := range operations() {
		t.Run(o.name, func(t *testing.T) {
			results := got[o.name]
			if o.mode == outside {
				results = r.seen.done[o.name]
			}
			if diff := cmp.Diff(o.mode.arrange(o.want(clicks, visits)), o.mode.arrange(results)); diff != "" {
				t.Errorf("computed naively (-), got (+):\n%s", diff)
			}
		})
	}
	t.Run("topics", func(t *testing.T) { checkTopics(t, got, clicks) })
}

// checkTopics looks at what went to topics other than those of the operations.
func checkTopics(t *testing.T, got map[string][]result, clicks []record) {
	want := map[string][]result{"bad-clicks": {{"bad", "bad"}}}
	for _, c := range clicks {
		to := "chosen-" + parity(c.key, c.value)
		want[to] = append(want[to], same(c))
		if c.value%2 != 0 {
			want["odd-clicks"] = append(want["odd-clicks"], same(c))
		}
	}
	want["straight"] = running(func(_ string, v []int64) string { return text(int64(len(v))) })(clicks, nil)
	want["both-sides"] = []result{{"a", "east"}, {"b", "west"}}
	want["regions"] = []result{{"n", "north"}, {"s", "south"}}
	for name, results := range want {
		if diff := cmp.Diff(anyway.arrange(results), anyway.arrange(got[name])); diff != "" {
			t.Errorf("topic %s: want (-), got (+):\n%s", name, diff)
		}
	}
}

// arrange puts results into the form in which they are compared.
func (m mode) arrange(list []result) []string {
	list = slices.Clone(list)
	if m == latest {
		list = lastOf(list)
	}
	slices.SortStableFunc(list, func(a, b result) int {
		if c := strings.Compare(a.key, b.key); c != 0 || m == inOrder || m == outside {
			return c
		}
		return strings.Compare(a.value, b.value)
	})
	lines := make([]string, len(list))
	for i, r := range list {
		lines[i] = r.key + " = " + r.value
	}
	return lines
}

// references are the rows of tables, and what goes straight on.
func references(at time.Time) []*kgo.Record {
	put := func(topic, key, value string) *kgo.Record {
		return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: at}
	}
	list := []*kgo.Record{
		put("colours", "even", "blue"),
		put("east", "a", "east"), put("west", "b", "west"), put("region-north", "n", "north"), put("region-south", "s", "south"),
	}
	for _, key := range []string{"user-0", "user-1", "user-2", "user-3", "user-4", "user-5"} {
		list = append(list, put("names", key, "name of "+key))
	}
	return list
}

// merged gives the records of a phase in the order of their times.
func merged(p phase) []*kgo.Record {
	var list []*kgo.Record
	for _, c := range p.clicks {
		list = append(list, c.to("clicks"))
	}
	for _, v := range p.visits {
		list = append(list, v.to("visits"))
	}
	slices.SortStableFunc(list, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	return list
}

func (r *run) start(ctx context.Context) {
	r.t.Helper()
	var err error
	if r.in, err = millrace.Start(ctx, topology(r.seen), r.cfg); err != nil {
		r.t.Fatalf("start: %v", err)
	}
	if r.client, err = r.in.NewClient(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *run) close() {
	if r.in == nil {
		return
	}
	r.client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := r.in.Close(ctx); err != nil {
		r.t.Errorf("close: %v", err)
	}
	r.in = nil
}

func (r *run) send(ctx context.Context, records ...*kgo.Record) {
	r.t.Helper()
	if err := r.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		r.t.Fatalf("send: %v", err)
	}
}

// await waits until the application has read the topics whose names end so to their ends,
// and those that follow from them.
func (r *run) await(ctx context.Context, endings ...string) {
	r.t.Helper()
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for !r.read(ctx, endings) {
		select {
		case <-ctx.Done():
			r.t.Fatalf("the application does not get to the end of %v: %+v", endings, r.in.App.Progress())
		case <-r.in.App.Done():
			r.t.Fatalf("the application has ended: %v", r.in.App.Err())
		case <-again.C:
		}
	}
}

// read tells whether the application has read the topics to their ends, as they are now.
func (r *run) read(ctx context.Context, endings []string) bool {
	if r.in.App.State() != processor.Running {
		return false
	}
	p := r.in.App.Progress()
	inputs := slices.Clone(p.Globals)
	for _, task := range p.Tasks {
		inputs = append(inputs, task.Inputs...)
	}
	inputs = slices.DeleteFunc(inputs, func(in processor.InputProgress) bool {
		return !slices.ContainsFunc(endings, func(e string) bool { return strings.HasSuffix(in.Topic, e) })
	})
	ends, err := kadm.NewClient(r.client).ListEndOffsets(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	behind := slices.ContainsFunc(inputs, func(in processor.InputProgress) bool {
		end, ok := ends.Lookup(in.Topic, in.Partition)
		return !ok || in.Position < end.Offset
	})
	return len(inputs) > 0 && !behind
}

// settle closes the application, so that all it has to say is written, and starts it again,
// since the bundled broker ends with it, until nothing more comes of that. It returns the
// ends of all topics.
func (r *run) settle(ctx context.Context) kadm.ListedOffsets {
	r.t.Helper()
	for before := int64(-1); ; {
		r.await(ctx, "clicks", "visits", "-repartition", "region-north")
		r.close()
		r.start(ctx)
		ends, err := kadm.NewClient(r.client).ListEndOffsets(ctx)
		if err != nil {
			r.t.Fatal(err)
		}
		written := int64(0)
		ends.Each(func(o kadm.ListedOffset) {
			if !strings.HasPrefix(o.Topic, "__") {
				written += o.Offset
			}
		})
		if written == before {
			return ends
		}
		before = written
	}
}

// outputs reads all topics that are not the application's own.
func (r *run) outputs(ctx context.Context) map[string][]result {
	r.t.Helper()
	got := map[string][]result{}
	left := 0 // partitions
	from := map[string]map[int32]kgo.Offset{}
	ends := r.settle(ctx)
	ends.Each(func(o kadm.ListedOffset) {
		if strings.HasPrefix(o.Topic, "operators-") || strings.HasPrefix(o.Topic, "__") || o.Offset == 0 {
			return
		}
		if from[o.Topic] == nil {
			from[o.Topic] = map[int32]kgo.Offset{}
		}
		from[o.Topic][o.Partition] = kgo.NewOffset().AtStart()
		left++
	})
	reader, err := r.in.NewClient(kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) // markers stand at the ends
	if err != nil {
		r.t.Fatal(err)
	}
	defer reader.Close()
	for left > 0 {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			r.t.Fatalf("read the outputs, %d partitions left: %v", left, err)
		}
		for rec := range fetches.RecordsAll() {
			if end, _ := ends.Lookup(rec.Topic, rec.Partition); rec.Offset+1 == end.Offset {
				left--
			}
			if rec.Attrs.IsControl() {
				continue
			}
			got[rec.Topic] = append(got[rec.Topic], result{string(rec.Key), shownValue(rec.Value)})
		}
	}
	return got
}

// shownValue gives a number as text, as which all else is written.
func shownValue(b []byte) string {
	if len(b) == 8 && (b[0] == 0 || b[0] == 0xff) {
		var v uint64
		for _, x := range b {
			v = v<<8 | uint64(x)
		}
		return text(int64(v))
	}
	return string(b)
}
