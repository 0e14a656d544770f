// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A site is a cluster in memory with instances of one application, within a synctest bubble.
type site struct {
	*kafkaiotest.Cluster
	t    *testing.T
	apps []*engine.App
	// The settings of the instances that start from here on.
	policies  plan.Policies
	end       *ending.Goal
	guarantee engine.Guarantee
	memory    int64
}

func newSite(t *testing.T, partitions int32, inputs ...string) *site {
	t.Helper()
	s := &site{Cluster: kafkaiotest.New("cluster"), t: t}
	for _, name := range inputs {
		s.Create(name, partitions, map[string]string{"retention.ms": "-1"})
	}
	s.Create(results.Name(), 1, map[string]string{"retention.ms": "-1"})
	t.Cleanup(s.stop)
	return s
}

func (s *site) start(topology *processor.Topology) {
	s.t.Helper()
	p, err := plan.GraphOf(topology).Build()
	if err != nil {
		s.t.Fatal(err)
	}
	app, err := engine.Start(context.Background(), p, engine.Config{
		Connect: s.Connect, Workers: 2, Log: quiet, Policies: s.policies, End: s.end, Guarantee: s.guarantee, MemoryLimit: s.memory,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.apps = append(s.apps, app)
}

func (s *site) stop() {
	for _, app := range s.apps {
		if err := app.Close(context.Background()); err != nil {
			s.t.Error(err)
		}
	}
	s.apps = nil
}

// kill ends all instances without a commit.
func (s *site) kill() {
	s.Kill(true)
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for _, app := range s.apps {
		_ = app.Close(ended)
		<-app.Done()
	}
	s.apps = nil
}

func (s *site) write(topic string, r record) {
	b := r.bytes()
	s.Append(topic, r.partition, plan.Raw{Key: b.Key, Value: b.Value, Timestamp: b.Timestamp})
}

// results lets the instances work until they are idle, and returns all that they have written.
func (s *site) results() (events []event) {
	time.Sleep(time.Minute) // of the bubble
	for _, r := range s.Records(kafkaio.Partition{Topic: results.Name()}) {
		events = append(events, event{key: string(r.Key), text: string(r.Value), at: r.Timestamp})
	}
	return events
}

// engineResults kills the first instance within the backlog, and then starts so many, one after the other. Each
// is paused for a while.
func (s *scenario) engineResults(t *testing.T, instances int) []event {
	t.Helper()
	site := s.loadedSite(t)
	if instances == 1 { // watermarks overtake the records that they follow
		site.DelayFetches(300 * time.Millisecond)
	}
	var results atomic.Int64
	slow := func() *processor.Topology {
		return s.topology(func() {
			if results.Add(1) <= 200 {
				time.Sleep(20 * time.Millisecond) // of the bubble
			}
		})
	}
	site.start(slow())
	time.Sleep(350 * time.Millisecond)
	site.kill()
	for range instances {
		site.start(slow())
		time.Sleep(130 * time.Millisecond)
	}
	for _, app := range site.apps {
		app.Pause()
		time.Sleep(2 * time.Second)
		app.Resume()
		time.Sleep(70 * time.Millisecond)
	}
	return site.results()
}

// loadedSite returns a site that has the input as a backlog.
func (s *scenario) loadedSite(t *testing.T) *site {
	t.Helper()
	names := slices.Clone(s.outputs)
	for _, in := range s.inputs {
		names = append(names, in.name)
	}
	site := newSite(t, s.partitions, names...)
	for _, in := range s.inputs {
		for _, r := range in.records {
			site.write(in.name, r)
		}
	}
	return site
}
