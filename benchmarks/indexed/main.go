// SPDX-License-Identifier: Apache-2.0

// Program indexed is Millrace's side of the group indexes. It fills a table through a broker, queries it, and then
// changes every row. It prints its [figures.Figures] as JSON.
package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/benchmarks/indexed/figures"
	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

type driver struct {
	Name    string  `json:"name"`
	Street  string  `json:"street"`
	Car     string  `json:"car"`
	Rating  float64 `json:"rating"`
	Rides   int     `json:"rides"`
	Cancels int     `json:"cancels"`
}

const (
	perStreet = 10 // drivers
	lookups   = 2000
)

// A run has the settings of the program.
type run struct {
	id, broker, data string
	rows             int
	indexed, changes bool
	drivers          topic.Topic[string, driver]
}

// An instance is the running application.
type instance struct {
	*millrace.Instance
	rows     query.Rows[string, driver]
	byStreet query.IndexRows[string, driver, string]
}

func main() {
	var r run
	flag.StringVar(&r.id, "id", "indexed", "the `name` of the application and of its topic")
	flag.StringVar(&r.broker, "broker", "", "the broker's `address`")
	flag.StringVar(&r.data, "data", "", "the data `directory`")
	flag.IntVar(&r.rows, "rows", 1_000_000, "the `number` of rows, a multiple of 10")
	flag.BoolVar(&r.indexed, "index", false, "index the table, and query it")
	flag.BoolVar(&r.changes, "changes", true, "change every row twice after the queries")
	profile := flag.String("profile", "", "write a CPU profile to this `file`")
	flag.Parse()
	r.drivers = topic.Of[string, driver](r.id)
	if err := r.profiled(*profile); err != nil {
		fmt.Fprintln(os.Stderr, "indexed:", err)
		os.Exit(1)
	}
}

func (r *run) profiled(path string) error {
	if path != "" {
		file, err := os.Create(path)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	f, err := r.measure(ctx)
	if err != nil {
		return err
	}
	return json.MarshalWrite(os.Stdout, f)
}

func (r *run) measure(ctx context.Context) (f figures.Figures, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
	if err != nil {
		return f, err
	}
	defer client.Close()
	if err := rig.CreateTopics(ctx, kadm.NewClient(client), nil, r.id); err != nil {
		return f, err
	}
	if f.Insert, err = r.write(ctx, client, 0); err == nil && r.indexed {
		err = r.query(ctx, &f)
	}
	for round, cost := range []*float64{&f.Update, &f.Move} {
		if err == nil && r.changes {
			*cost, err = r.write(ctx, client, round+1)
		}
	}
	return f, errors.Join(err, rig.DeleteTopicsOf(ctx, client, r.id))
}

func (r *run) start(ctx context.Context) (instance, error) {
	t := processor.NewTopology(r.id)
	table := ktable.From(t, "drivers", r.drivers)
	var byStreet *ktable.Index[string, driver, string]
	if r.indexed {
		byStreet = table.Index("by-street", func(d driver) string { return d.Street })
	}
	in, err := millrace.Start(ctx, t, millrace.Config{Brokers: []string{r.broker}, Data: r.data})
	if err != nil {
		return instance{}, err
	}
	i := instance{Instance: in, rows: query.Table(in.App, table)}
	if r.indexed {
		i.byStreet = query.Index(in.App, byStreet)
	}
	return i, nil
}

func street(n int) string { return fmt.Sprintf("Street %d", n) }

// produce writes every row once, in random order, and returns the options that wait for these records. The rounds 0 and
// 1 give a driver the same street, and round 2 another one.
func (r *run) produce(ctx context.Context, client *kgo.Client, round int) (after []query.Option, err error) {
	order := rand.New(rand.NewPCG(1, uint64(round))).Perm(r.rows)
	failed := kgo.AbortingFirstErrPromise(client)
	for _, n := range order {
		d := driver{fmt.Sprint("Driver ", n), street((n + round/2) % (r.rows / perStreet)), "Volvo EX30", 4.5, n%1000 + round, n % 7}
		value, err := r.drivers.ValueSerde().Encode(d)
		if err != nil {
			return nil, err
		}
		client.Produce(ctx, &kgo.Record{Topic: r.id, Key: fmt.Appendf(nil, "driver-%d", n), Value: value}, failed.Promise())
	}
	if err := failed.Err(); err != nil {
		return nil, err
	}
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, r.id)
	ends.Each(func(end kadm.ListedOffset) { after = append(after, query.After(r.id, end.Partition, end.Offset-1)) })
	return after, errors.Join(err, ends.Error())
}

// write processes one round as a backlog, and returns the CPU time per record in µs. That includes the start, and the
// stop that writes everything to disk.
func (r *run) write(ctx context.Context, client *kgo.Client, round int) (float64, error) {
	after, err := r.produce(ctx, client, round)
	if err != nil {
		return 0, err
	}
	before, err := rig.Used(os.Getpid())
	if err != nil {
		return 0, err
	}
	i, err := r.start(ctx)
	if err != nil {
		return 0, err
	}
	_, err = count(i.rows.All(ctx, append(after, query.Limit(1))...), func(driver) bool { return true })
	if err := errors.Join(err, i.Close(ctx)); err != nil {
		return 0, err
	}
	used, err := rig.Used(os.Getpid())
	return rig.PerRecord(used.CPU-before.CPU, r.rows), err
}

// query times the search for a street by a scan, and then for random streets by the index, on a restarted application.
func (r *run) query(ctx context.Context, f *figures.Figures) (err error) {
	i, err := r.start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Close(ctx)) }()
	rnd := rand.New(rand.NewPCG(2, 0))
	timed := func(rows func(street string) iter.Seq2[query.Row[string, driver], error]) (time.Duration, error) {
		wanted, began := street(rnd.IntN(r.rows/perStreet)), time.Now()
		n, err := count(rows(wanted), func(d driver) bool { return d.Street == wanted })
		if err == nil && n != perStreet {
			err = fmt.Errorf("%s has %d drivers, not %d", wanted, n, perStreet)
		}
		return time.Since(began), err
	}
	scan, err := timed(func(string) iter.Seq2[query.Row[string, driver], error] { return i.rows.All(ctx) })
	if err != nil {
		return err
	}
	times := make([]time.Duration, lookups)
	for n := range times {
		if times[n], err = timed(func(s string) iter.Seq2[query.Row[string, driver], error] { return i.byStreet.Equal(ctx, s) }); err != nil {
			return err
		}
	}
	slices.Sort(times)
	f.Lookup, f.SlowLookup, f.Scan = rig.PerRecord(rig.Percentile(times, 50), 1), rig.PerRecord(rig.Percentile(times, 99), 1), rig.PerRecord(scan, 1)
	return nil
}

func count(rows iter.Seq2[query.Row[string, driver], error], wanted func(driver) bool) (n int, _ error) {
	for row, err := range rows {
		if err != nil {
			return n, err
		}
		if wanted(row.Value) {
			n++
		}
	}
	return n, nil
}
