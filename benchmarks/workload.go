// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/nexmark"
)

// A workload is a topology with its input and settings, in the groups nexmark and recovery.
type workload struct {
	topology    string // "count", or the name of a NEXMark query
	input       input
	second      input // the other side of a join; the zero value if there is none
	cached      bool  // aggregations emit once per commit, not on every update
	exactlyOnce bool
	http        string        // the address of the instance, by which a standby of Millrace notices its crash; "" for none
	session     time.Duration // the group's session timeout; 0 for each side's default
	standbys    int

	query *nexmark.Query // nil for the count
}

// records returns the number of records that a run of the workload processes.
func (w workload) records() int { return w.input.records + w.second.records }

// An input is the content of a topic, which is the same for all sides.
type input struct {
	records int

	// For a count: the topic's name. Each record has a key of its own.
	name string

	// For NEXMark: the events of one kind.
	events nexmark.Generator
	kind   nexmark.Kind
}

// base is the timestamp of the first record, in ms. It is a whole hour, so that windows start at it, and recent, so
// that retention does not delete the input.
var base = time.Now().Add(-6 * time.Hour).Truncate(time.Hour).UnixMilli()

// prefix returns the prefix of NEXMark's topic names, or "" for a count.
func (in input) prefix() string {
	if in.name != "" {
		return ""
	}
	return fmt.Sprintf("nexmark-%d-%d", in.events.Events, in.events.Population)
}

func (in input) topic() string {
	if in.name != "" {
		return in.name
	}
	return in.kind.Topic(in.prefix())
}

// countKey returns a key of the count's input.
func countKey(i int) []byte { return fmt.Appendf(nil, "k%08d", i) }

// countValue is the value of all records of the count's input.
var countValue = make([]byte, 100)

// all returns the records of the input.
func (in input) all() iter.Seq[nexmark.Record] {
	if in.name == "" {
		return in.events.Records(in.kind)
	}
	return func(yield func(nexmark.Record) bool) {
		for _, key := range rand.New(rand.NewPCG(1, 1)).Perm(in.records) {
			if !yield(nexmark.Record{Key: countKey(key), Value: countValue, Time: base}) {
				return
			}
		}
	}
}

// load creates and fills the topics of a workload's inputs, unless they exist.
func (w workload) load(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	for _, in := range []input{w.input, w.second} {
		if in == (input{}) {
			continue
		}
		existing, err := rig.TopicsOf(ctx, client, in.topic())
		if err == nil && len(existing) == 0 {
			if err = rig.CreateTopics(ctx, kadm.NewClient(client), nil, in.topic()); err == nil {
				err = in.produce(ctx, client)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// produce writes the records of the input.
func (in input) produce(ctx context.Context, client *kgo.Client) error {
	var sent kgo.FirstErrPromise
	topic := in.topic()
	for r := range in.all() {
		client.Produce(ctx, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Timestamp: time.UnixMilli(r.Time)}, sent.Promise())
	}
	if err := errors.Join(client.Flush(ctx), sent.Err()); err != nil {
		return fmt.Errorf("fill %s: %w", topic, err)
	}
	return nil
}

// pace produces further records with random keys of a count's input, at a rate per second, until stop is closed. It
// returns their number.
func (in input) pace(ctx context.Context, client *kgo.Client, rate int, stop <-chan struct{}) (sent int) {
	r := rand.New(rand.NewPCG(2, 2))
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for begin := time.Now(); ; {
		// Send every record that is due, so that a delayed sender catches up.
		for due := int(time.Since(begin).Seconds() * float64(rate)); sent < due; sent++ {
			client.Produce(ctx, &kgo.Record{Topic: in.name, Key: countKey(r.IntN(in.records)), Value: countValue}, nil)
		}
		select {
		case <-stop:
			return sent
		case <-tick.C:
		}
	}
}
