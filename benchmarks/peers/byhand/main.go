// SPDX-License-Identifier: Apache-2.0

// Program byhand runs the ordinary jobs (benchmarks/ordinary) as a franz-go loop without a framework. It shows the least
// that a steady flow can cost if its results may be a second late, as Flink's are.
//
// It fetches once a second, and commits a transaction only if there are results. The transaction has the results, the
// changed state for a changelog, and the offsets. One process reads all partitions, so there is no repartition topic.
// The program cannot restore its state, share its work, or handle late records.
package main

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	partitions = 4
	fetchBytes = 32 << 20 // more than a second of input, so that each fetch waits for its whole second
)

func main() {
	broker := flag.String("brokers", "", "the `address` of the broker")
	name := flag.String("job", "", "the `name` of the job")
	id := flag.String("id", "", "the application `id`, with which the names of all topics begin")
	flag.Parse()
	debug.SetGCPercent(400) // as millrace.Main does for a small heap
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *broker, *name, *id); ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "byhand:", err)
		os.Exit(1)
	}
}

// A loop collects the records of the next transaction.
type loop struct {
	id      string
	results []*kgo.Record
	changed map[string]*customer // by key
}

func (l *loop) emit(key string, value []byte) {
	l.results = append(l.results, &kgo.Record{Topic: l.id + "-results", Key: []byte(key), Value: value})
}

// run returns when it fails or ctx ends.
func run(ctx context.Context, broker, name, id string) error {
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(broker), kgo.TransactionalID(id), kgo.ConsumerGroup(id),
		kgo.ConsumeTopics(id+"-orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second),
		kgo.FetchMinBytes(fetchBytes), kgo.FetchMaxPartitionBytes(fetchBytes), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer session.Close()
	adm := kadm.NewClient(session.Client())
	if _, err := adm.CreateTopic(ctx, partitions, 1, map[string]*string{"cleanup.policy": new("compact")}, id+"-changelog"); err != nil {
		return err
	}
	l := &loop{id: id, changed: map[string]*customer{}}
	j, err := newJob(name, l)
	if err == nil && name == "join" {
		err = j.loadTable(ctx, adm, broker, id+"-customers")
	}
	var waiting []order // for their turn in event time
	var times [partitions]int64
	for err == nil {
		fetches := session.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			o := order{time: r.Timestamp.UnixMilli()}
			if err := json.Unmarshal(r.Value, &o); err != nil {
				return err
			}
			waiting, times[r.Partition] = append(waiting, o), o.time
		}
		slices.SortFunc(waiting, func(a, b order) int { return cmp.Compare(a.time, b.time) })
		watermark, n := slices.Min(times[:])-j.grace, 0
		for ; n < len(waiting) && waiting[n].time < watermark; n++ {
			j.add(waiting[n])
		}
		waiting = slices.Delete(waiting, 0, n)
		j.advance(watermark)
		if len(l.results) > 0 {
			err = l.commit(ctx, session)
		}
	}
	return err
}

func (l *loop) commit(ctx context.Context, session *kgo.GroupTransactSession) error {
	records := l.results
	for key, c := range l.changed {
		records = append(records, &kgo.Record{Topic: l.id + "-changelog", Key: []byte(key), Value: c.encode()})
	}
	l.results = nil
	clear(l.changed)
	if err := session.Begin(); err != nil {
		return err
	}
	if err := session.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	committed, err := session.End(ctx, kgo.TryCommit)
	if err == nil && !committed {
		return errors.New("a transaction was aborted")
	}
	return err
}
