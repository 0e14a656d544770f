// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	loadTopic      = "load"
	loadPartitions = 2 * clusterSize
)

// A clusterLoad is a steady stream of equal batches that go to the partitions in turn. The rate and the batch size are
// fixed. Otherwise a side that falls behind would get larger batches, which cost less per record.
type clusterLoad struct {
	size    int // bytes of a value
	batch   int // records
	batches int // per second
}

func clusterLoads() []clusterLoad {
	return []clusterLoad{
		{size: 100, batch: 10, batches: 500},
		{size: 100, batch: 500, batches: 200},
		{size: 1024, batch: 950, batches: 40}, // a batch is just below Kafka's limit of 1 MB
	}
}

func (l clusterLoad) String() string {
	return fmt.Sprintf("%d B, %d records/s in batches of %d", l.size, l.batch*l.batches, l.batch)
}

// due returns the time at which a batch is sent, counted from the first.
func (l clusterLoad) due(batch int) time.Duration {
	return time.Duration(batch) * time.Second / time.Duration(l.batches)
}

// batchBytes returns a producer batch size limit that fits exactly one batch of the load, and not one record more.
func (l clusterLoad) batchBytes() int32 {
	const header, fixed = 61, 4 // bytes of a batch header; of a record's attributes, timestamp, null key and header count
	n := header + l.size/2      // with room for the last record's key, and the length in the request
	for offset := range l.batch {
		record := fixed + kbin.VarintLen(int32(offset)) + kbin.VarintLen(int32(l.size)) + l.size
		n += kbin.VarintLen(int32(record)) + record
	}
	return int32(n)
}

// A loadRound is the cost of running a load for a few seconds. CPU time and memory are summed over all brokers.
type loadRound struct {
	records, batches int
	cpu              time.Duration // excluding JIT compiler threads
	compilers        time.Duration
	memory           int64           // bytes resident at the end, with pages that the brokers share counted once
	resident         int64           // like memory, with shared pages counted for each broker
	acked, read      []time.Duration // latency of each batch, from its scheduled send time
}

// A loadRun is all rounds of one load on one side.
type loadRun struct {
	load             clusterLoad
	on               string
	warmUp, measured []loadRound
}

// A loadDriver has a producer for each load, and a consumer that reads the records as they arrive.
type loadDriver struct {
	cluster   *cluster
	producers map[clusterLoad]*kgo.Client
	consumer  *kgo.Client
	written   batchCounter
	ballast   string    // path of the ballast file of runWithBallast
	runs      []loadRun // one for each load of the plan
}

// batchCounter counts the batches that a client has produced.
type batchCounter struct{ atomic.Int64 }

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (n *batchCounter) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	n.Add(1)
}

// loadClusters runs the loads on all clusters. Each cluster first warms up alone, cycling through the loads, so that a
// JVM has compiled the code of every load before any is measured. The measured rounds alternate between the clusters,
// because a machine's speed can change by half within minutes.
func (b *bench) loadClusters(ctx context.Context, all []*cluster, r *clusterReport) error {
	plan := r.plan
	var drivers []*loadDriver
	for _, c := range all {
		d := &loadDriver{cluster: c, producers: make(map[clusterLoad]*kgo.Client), ballast: filepath.Join(b.dir, "ballast")}
		defer d.close()
		if err := d.open(ctx, plan.loads); err != nil {
			return c.failed(err)
		}
		drivers = append(drivers, d)
	}
	for _, d := range slices.Backward(drivers) { // Kafka first, so that its JIT compilers finish while Millrace warms up
		if err := b.loadRounds(ctx, plan, plan.warmUp[d.cluster.name], false, d); err != nil {
			return err
		}
	}
	if err := b.loadRounds(ctx, plan, plan.measured, true, drivers...); err != nil {
		return err
	}
	for _, d := range drivers {
		r.loads = append(r.loads, d.runs...)
		if b.profs != "" && d.cluster.name == rig.Bundled {
			if err := d.profile(ctx, plan, b.profs); err != nil {
				return d.cluster.failed(err)
			}
		}
		d.consumer.PurgeTopicsFromClient(loadTopic)
		if err := d.cluster.remove(ctx, loadTopic); err != nil {
			return d.cluster.failed(err)
		}
	}
	return nil
}

// loadRounds runs each load on each driver, n times over.
func (b *bench) loadRounds(ctx context.Context, plan clusterPlan, n int, measured bool, drivers ...*loadDriver) error {
	for round := range n {
		for i, l := range plan.loads {
			for turn := range drivers {
				d := drivers[(turn+round)%len(drivers)]
				x, err := d.runWithBallast(ctx, l, plan.round)
				if err != nil {
					return d.cluster.failed(fmt.Errorf("%s: %w", l, err))
				}
				kind, rounds := "warm-up", &d.runs[i].warmUp
				if measured {
					kind, rounds = "measured", &d.runs[i].measured
				}
				*rounds = append(*rounds, x)
				_, p99 := quantiles(x.acked)
				b.logf("%s: %s, %s: %.2f µs per record (and compilers %.2f), %.0f records per batch, %d MiB, p99 %s ms", d.cluster.name, l, kind,
					x.perRecord(), rig.PerRecord(x.compilers, x.records), float64(x.records)/float64(x.batches), x.memory>>20, ms(p99))
			}
		}
	}
	return nil
}

// open creates the topic and connects the clients.
func (d *loadDriver) open(ctx context.Context, loads []clusterLoad) (err error) {
	c := d.cluster
	leaders := make([]int32, loadPartitions)
	for p := range leaders {
		leaders[p] = int32(p%len(c.members) + 1)
	}
	if err := c.create(ctx, loadTopic, leaders...); err != nil {
		return err
	}
	if d.consumer, err = c.client(kgo.ConsumeTopics(loadTopic), kgo.MetadataMinAge(retryBackoff)); err != nil {
		return err
	}
	for _, l := range loads {
		// The linger only keeps the client from sending a partial batch. ProduceSync does not wait for it.
		producer, err := c.client(kgo.DefaultProduceTopic(loadTopic), kgo.ProducerLinger(time.Second),
			kgo.ProducerBatchMaxBytes(l.batchBytes()), kgo.WithHooks(&d.written))
		if err != nil {
			return err
		}
		d.producers[l], d.runs = producer, append(d.runs, loadRun{load: l, on: c.name})
		// One batch per partition opens all connections.
		if _, err := d.run(ctx, l, loadPartitions); err != nil {
			return err
		}
	}
	return nil
}

func (d *loadDriver) close() {
	for _, producer := range d.producers {
		producer.Close()
	}
	if d.consumer != nil {
		d.consumer.Close()
	}
}

// profile runs each load once more, and writes a CPU profile of each Millrace broker to dir.
func (d *loadDriver) profile(ctx context.Context, plan clusterPlan, dir string) error {
	for _, l := range plan.loads {
		errs := make([]error, len(d.cluster.members))
		var wg sync.WaitGroup
		for i, m := range d.cluster.members {
			if m, ok := m.(*ourMember); ok {
				file := filepath.Join(dir, fmt.Sprintf("cluster-%dx%d-broker-%d.cpu", l.batch, l.size, i+1))
				wg.Go(func() { errs[i] = m.profile(ctx, plan.round, file) })
			}
		}
		_, err := d.runWithBallast(ctx, l, plan.round)
		wg.Wait()
		if err := errors.Join(append(errs, err)...); err != nil {
			return err
		}
	}
	return nil
}

// runWithBallast calls run with a [rig.Ballast] that holds as much memory as the brokers will write, and shrinks the
// ballast as they write.
func (d *loadDriver) runWithBallast(ctx context.Context, l clusterLoad, length time.Duration) (loadRound, error) {
	const steps = 40
	batches := int(length * time.Duration(l.batches) / time.Second)
	held, err := rig.NewBallast(d.ballast, len(d.cluster.members)*batches*l.batch*(l.size+recordOverhead))
	if err != nil {
		return loadRound{}, err
	}
	var shrinkErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(length / steps)
		defer tick.Stop()
		for left := steps - 1; left >= 0 && shrinkErr == nil; left-- {
			shrinkErr = held.Shrink(float64(left) / steps)
			<-tick.C
		}
	})
	x, err := d.run(ctx, l, batches)
	wg.Wait()
	return x, errors.Join(err, shrinkErr, held.Remove())
}

// run sends batches of a load, and returns once every record is acknowledged and read.
func (d *loadDriver) run(ctx context.Context, l clusterLoad, batches int) (loadRound, error) {
	ctx, cancel := context.WithTimeout(ctx, l.due(batches)+clusterTimeout)
	defer cancel()
	before, err := d.cluster.used()
	if err != nil {
		return loadRound{}, err
	}
	d.written.Store(0)
	begin := time.Now()
	var acked []time.Duration
	var sendErr error
	var wg sync.WaitGroup
	wg.Go(func() { acked, sendErr = d.send(ctx, l, batches, begin) })
	read, err := d.read(ctx, batches*l.batch, begin)
	wg.Wait()
	if err := errors.Join(sendErr, err); err != nil {
		return loadRound{}, err
	}
	after, err := d.cluster.used()
	return loadRound{
		records: batches * l.batch, batches: int(d.written.Load()), acked: acked, read: read,
		cpu: after.cpu - before.cpu, compilers: after.compilers - before.compilers, memory: after.memory, resident: after.resident,
	}, err
}

// send produces each batch at its scheduled time, without waiting for earlier batches, and returns their latencies. The
// key of a batch's last record holds the scheduled time, relative to begin.
func (d *loadDriver) send(ctx context.Context, l clusterLoad, batches int, begin time.Time) ([]time.Duration, error) {
	producer, value := d.producers[l], make([]byte, l.size)
	acked, errs := make([]time.Duration, batches), make([]error, batches)
	var wg sync.WaitGroup
	for i := range batches {
		due, records := l.due(i), make([]*kgo.Record, l.batch)
		for j := range records {
			records[j] = &kgo.Record{Partition: int32(i % loadPartitions), Value: value, Timestamp: begin.Add(due)}
		}
		records[l.batch-1].Key = binary.BigEndian.AppendUint64(nil, uint64(due))
		if backoff.Sleep(ctx, due-time.Since(begin)) != nil {
			return nil, fmt.Errorf("produce: %w", ctx.Err())
		}
		wg.Go(func() {
			errs[i] = producer.ProduceSync(ctx, records...).FirstErr()
			acked[i] = time.Since(begin) - due
		})
	}
	// Canceling the context does not end the wait for a batch in flight, but closing the client does.
	defer context.AfterFunc(ctx, producer.Close)()
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("produce: %w", err)
		}
	}
	return acked, nil
}

// read consumes exactly want records and returns the latencies of their batches.
func (d *loadDriver) read(ctx context.Context, want int, begin time.Time) (times []time.Duration, err error) {
	got := 0
	for got < want {
		fetches := d.consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("consume, %d of %d records so far: %w", got, want, err)
		}
		now := time.Since(begin)
		fetches.EachRecord(func(r *kgo.Record) {
			if got++; r.Key != nil {
				times = append(times, now-time.Duration(binary.BigEndian.Uint64(r.Key)))
			}
		})
	}
	if got > want {
		return nil, fmt.Errorf("consumed %d records, but produced %d", got, want)
	}
	return times, nil
}

// used returns the total CPU time of all members since they started, and their current memory.
func (c *cluster) used() (sum loadRound, err error) {
	for _, m := range c.members {
		pid, err := m.pid()
		if err != nil {
			return sum, err
		}
		u, err := rig.Used(pid)
		if err != nil {
			return sum, err
		}
		own, err := rig.ProportionalMemory(pid)
		if err != nil {
			return sum, err
		}
		sum.cpu += u.CPU
		sum.compilers += u.Compilers
		sum.memory += own
		sum.resident += u.Now
	}
	return sum, nil
}

// perRecord returns the CPU time per record in microseconds.
func (x loadRound) perRecord() float64 { return rig.PerRecord(x.cpu, x.records) }
