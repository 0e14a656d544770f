// SPDX-License-Identifier: Apache-2.0

package topodiff_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/topic"
)

var (
	in, other = topic.Of[string, string]("in"), topic.Of[string, string]("other")
	out       = topic.Of[string, string]("out")
	quiet     = slog.New(slog.DiscardHandler)
)

// A program adds its steps to a topology.
type program func(*processor.Topology)

func (p program) topology() *processor.Topology {
	t := processor.NewTopology("app")
	p(t)
	return t
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A site is a bundled broker and a folder, where versions of a program are deployed.
type site struct {
	*testing.T
	dir    string
	cfg    processor.Config
	client *kgo.Client
	admin  *kadm.Client
	read   map[string]int64 // how far news has read each topic
}

func newSite(t *testing.T) *site {
	b := must(broker.Open(t.Context(), broker.Config{Logger: quiet}))
	t.Cleanup(func() { b.Close() })
	s := &site{T: t, dir: t.TempDir(), read: map[string]int64{}}
	s.cfg = processor.Config{Brokers: b.Bootstrap(), Dial: b.Dial, Logger: quiet, Workers: 1, CommitInterval: 10 * time.Millisecond}
	s.client = must(kgo.NewClient(append(processor.ClientOptions(s.cfg), kgo.MetadataMinAge(10*time.Millisecond))...))
	t.Cleanup(s.client.Close)
	s.admin = kadm.NewClient(s.client)
	must(s.admin.CreateTopics(t.Context(), 1, 1, map[string]*string{"retention.ms": kadm.StringPtr("-1")}, "in", "other", "out", "plain"))
	return s
}

// send writes records such as "key value second".
func (s *site) send(to string, records ...string) {
	for _, r := range records {
		f := strings.Fields(r)
		at := time.Unix(int64(must(strconv.Atoi(f[2]))), 0)
		must(s.client.ProduceSync(s.Context(), &kgo.Record{Topic: to, Key: []byte(f[0]), Value: []byte(f[1]), Timestamp: at}).First())
	}
}

// ends returns the ends of topics, summed over their partitions.
func (s *site) ends(topics ...string) map[string]int64 {
	ends := map[string]int64{}
	must(s.admin.ListEndOffsets(s.Context(), topics...)).Each(func(o kadm.ListedOffset) { ends[o.Topic] += o.Offset })
	return ends
}

func (s *site) committed() map[string]int64 {
	at := map[string]int64{}
	must(s.admin.FetchOffsets(s.Context(), "app")).Each(func(o kadm.OffsetResponse) { at[o.Topic] += o.At })
	return at
}

// news returns the values that a topic has got since the last call, sorted.
func (s *site) news(name string) (values []string) {
	from := map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().At(s.read[name])}}
	c := must(kgo.NewClient(append(processor.ClientOptions(s.cfg), kgo.ConsumePartitions(from), kgo.KeepControlRecords())...))
	defer c.Close()
	for end := s.ends(name)[name]; s.read[name] < end; {
		for r := range c.PollFetches(s.Context()).RecordsAll() {
			if s.read[name] = r.Offset + 1; !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
	}
	slices.Sort(values)
	return values
}

func (s *site) until(what string, ok func() bool) {
	s.Helper()
	for tick, late := time.Tick(5*time.Millisecond), time.After(testkit.Patience); !ok(); {
		select {
		case <-tick:
		case <-late:
			s.Fatal("waited in vain until", what)
		}
	}
}

// An instance runs a program.
type instance struct {
	*processor.App
	stop func() error
}

func (s *site) start(p program) (instance, error) {
	cfg := s.cfg
	cfg.Stores = pebble.At(s.dir)
	app, err := processor.Start(context.WithoutCancel(s.Context()), p.topology(), cfg)
	if err != nil {
		return instance{}, errors.Join(err, cfg.Stores.Close())
	}
	return instance{app, func() error { return errors.Join(app.Close(s.Context()), cfg.Stores.Close()) }}, nil
}

// settle waits until i has committed all its inputs or has failed. It returns how many changelog records were restored.
func (s *site) settle(i instance) (restored int64) {
	s.until("it runs", func() bool { return i.Err() != nil || i.State() == processor.Running && len(i.Progress().Tasks) > 0 })
	var inputs []string
	for _, task := range i.Progress().Tasks {
		restored += task.Restored
		for _, in := range task.Inputs {
			inputs = append(inputs, in.Topic)
		}
	}
	s.until("all is committed", func() bool {
		at, ends := s.committed(), s.ends(inputs...)
		return i.Err() != nil || !slices.ContainsFunc(inputs, func(name string) bool { return at[name] < ends[name] })
	})
	return restored
}

// run deploys a program, lets it work, and stops it.
func (s *site) run(p program) (restored int64, err error) {
	i, err := s.start(p)
	if err != nil {
		return 0, err
	}
	return s.settle(i), i.stop()
}
