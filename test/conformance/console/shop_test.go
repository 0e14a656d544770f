// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// patience bounds what takes a second on an idle machine.
const patience = testkit.Patience

// markup is a key, value and header that must stay text in every page.
const markup = `<img src=x onerror="document.title='run'"><script>document.title='run'</script>`

type order struct {
	Item  string `json:"item"`
	Cents int64  `json:"cents"`
}

var orders = topic.JSON[string, order]("orders")

// shopTopology has two sub-topologies, stores of keys and windows, and dead letters.
func shopTopology() *processor.Topology {
	t := processor.NewTopology("shop")
	good := kstream.From(t, orders).TryMapValues(func(o order) (order, error) {
		if o.Cents <= 0 {
			return o, fmt.Errorf("price of %s: %w", o.Item, errors.ErrUnsupported)
		}
		return o, nil
	}).OnError(processor.DeadLetter("bad-orders"))
	good.GroupByKey().Count("by-customer")
	good.GroupByKey().Windowed(window.Tumbling(time.Minute)).Count("by-minute", ktable.Retention(time.Hour))
	good.GroupBy("item", func(_ string, o order) string { return o.Item }).Count("by-item")
	return t
}

// A shop is an application that gets orders all the time.
type shop struct {
	*millrace.Instance
	client *kgo.Client
	after  []query.Option // the orders that the shop opened with
	stop   context.CancelFunc
	wg     sync.WaitGroup
}

// openShop returns once the stores show the first orders: a page asks for rows only once, and sees only committed ones.
func openShop(t testing.TB, token string) *shop {
	t.Helper()
	s := openWith(t, shopTopology(), token)
	for _, store := range []string{"by-customer", "by-minute", "by-item"} {
		s.awaitCommit(t, store, s.after...)
	}
	return s
}

// awaitCommit waits until a store shows what the given records have done.
func (s *shop) awaitCommit(t testing.TB, store string, after ...query.Option) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	rows, err := query.JSON(s.App, store)
	if err == nil {
		_, err = rows.About(ctx, after...)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func openWith(t testing.TB, top *processor.Topology, token string, with ...func(*millrace.Config)) *shop {
	t.Helper()
	cfg := millrace.Config{HTTP: "127.0.0.1:0", Listen: "127.0.0.1:0", Engine: processor.Config{Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}}
	cfg.Engine.Queries.Token = token
	for _, w := range with {
		w(&cfg)
	}
	i, err := millrace.Start(context.Background(), top, cfg) // which is closed in order
	if err != nil {
		t.Fatal(err)
	}
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &shop{Instance: i, client: client, stop: stop}
	t.Cleanup(s.close)
	s.order(t, 300, time.Now().Add(-10*time.Minute))
	s.wg.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				client.Produce(ctx, record(n, time.Now()), nil)
			}
		}
	})
	return s
}

func (s *shop) close() {
	s.stop()
	s.wg.Wait()
	s.client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_ = s.Close(ctx) // a test has no interest in how it ends
}

// abandon closes the shop without waiting for brokers that are gone.
func (s *shop) abandon() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Close(ctx) // it cannot commit
}

// order writes orders, one each 2 s of their time.
func (s *shop) order(t testing.TB, n int, from time.Time) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var all []*kgo.Record
	for i := range n {
		all = append(all, record(i, from.Add(time.Duration(i)*2*time.Second)))
	}
	if err := s.client.ProduceSync(ctx, all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	last := map[int32]*kgo.Record{}
	for _, r := range all {
		last[r.Partition] = r
	}
	for _, r := range last {
		s.after = append(s.after, query.After(r.Topic, r.Partition, r.Offset))
	}
}

// addSchemas writes the topic of a schema registry with two subjects.
func (s *shop) addSchemas(t testing.TB) {
	t.Helper()
	if _, err := kadm.NewClient(s.client).CreateTopic(t.Context(), 1, 1, nil, "_schemas"); err != nil {
		t.Fatal(err)
	}
	schema := fmt.Sprintf(`{"type":"array","items":"Item","doc":%q}`, markup)
	for subject, value := range map[string]string{
		markup:         `{"id":1,"schema":"{\"type\":\"fixed\",\"name\":\"Item\",\"size\":1}"}`,
		"orders-value": fmt.Sprintf(`{"id":2,"schema":%q,"references":[{"name":"Item","subject":%q,"version":1}]}`, schema, markup),
	} {
		key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
		if err := s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func record(n int, at time.Time) *kgo.Record {
	customers, items := []string{"ann", "bob", "cleo", markup}, []string{"tea", "mug", markup, "spoon", "pot"}
	key, _ := orders.KeySerde().Encode(customers[n%len(customers)])
	cents := int64(100 + n%900)
	if n%50 == 49 {
		cents = 0
	}
	value, _ := orders.ValueSerde().Encode(order{items[n%len(items)], cents})
	return &kgo.Record{Topic: orders.Name(), Key: key, Value: value, Timestamp: at, Headers: []kgo.RecordHeader{{Key: "from", Value: []byte(markup)}}}
}
