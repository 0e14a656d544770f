// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A brokerLoad measures one broker with one client: the cost of producing to a topic, of fetching the topic from the
// page cache (hot), and of fetching it after the page cache was dropped (cold). Producing and the cold fetch both use
// memory that was freed just before; see [rig.Ballast].
type brokerLoad struct {
	broker  string
	size    int
	acks    string
	codec   string
	records int

	produce, hot, cold brokerWork
}

// brokerWork is the cost of one command.
type brokerWork struct {
	rate float64       // records per second
	cpu  time.Duration // CPU time of the broker
}

// brokerLoads returns the loads of one round: the brokers take turns.
func (b *bench) brokerLoads() (loads []brokerLoad) {
	acks := []string{"1", "all"}
	bytes := 100_000_000.0
	if b.quick {
		acks, bytes = acks[1:], 200_000_000 // -quick scales this to a tenth
	}
	names := b.selectedBrokers()
	for _, size := range []int{100, 1024} {
		records := max(1000, int(bytes*b.scale)/size)
		for _, acks := range acks {
			for _, codec := range []string{"none", "lz4"} {
				for _, name := range names {
					loads = append(loads, brokerLoad{broker: name, size: size, acks: acks, codec: codec, records: records})
				}
			}
		}
	}
	return loads
}

// brokers runs "millrace perf" against the brokers: first the warm-up rounds, then as many measured rounds.
func (b *bench) brokers(ctx context.Context, r *report) error {
	for _, name := range b.selectedBrokers() {
		if err := b.startNode(ctx, r, name); err != nil {
			return err
		}
	}
	loads := b.brokerLoads()
	measured := make([][]brokerLoad, len(loads))
	for round := range b.warm + max(b.warm, 1) {
		for i, l := range loads {
			if err := b.broker(ctx, &l); err != nil {
				return err
			}
			if round >= b.warm {
				measured[i] = append(measured[i], l)
			}
			b.logf("round %d, %s, %d B, acks %s, %s: produce %.3f µs per record, fetch %.3f, cold %.3f", round, l.broker, l.size, l.acks, l.codec,
				rig.PerRecord(l.produce.cpu, l.records), rig.PerRecord(l.hot.cpu, l.records), rig.PerRecord(l.cold.cpu, l.records))
		}
	}
	heading(&r.tables, "The broker alone, with one client (`millrace perf`): its median CPU time in µs per record",
		"| Broker | Bytes | acks | Codec | Produce: records/s | µs | Fetch from the page cache: records/s | µs | Fetch from disk: records/s | µs |",
		"|---|--:|---|---|--:|--:|--:|--:|--:|--:|")
	for _, rounds := range measured {
		l := medianLoad(rounds)
		fmt.Fprintf(&r.tables, "| %s | %d | %s | %s |", l.broker, l.size, l.acks, l.codec)
		for _, w := range []brokerWork{l.produce, l.hot, l.cold} {
			fmt.Fprintf(&r.tables, " %.0f | %.3f |", w.rate, rig.PerRecord(w.cpu, l.records))
		}
		r.tables.WriteString("\n")
	}
	return nil
}

// medianLoad returns the medians of produce, hot fetch and cold fetch over the rounds of a load. It reorders rounds.
func medianLoad(rounds []brokerLoad) brokerLoad {
	median := func(of func(brokerLoad) brokerWork) brokerWork {
		slices.SortFunc(rounds, func(x, y brokerLoad) int { return cmp.Compare(of(x).cpu, of(y).cpu) })
		return of(rounds[len(rounds)/2])
	}
	l := rounds[0]
	l.produce = median(func(x brokerLoad) brokerWork { return x.produce })
	l.hot = median(func(x brokerLoad) brokerWork { return x.hot })
	l.cold = median(func(x brokerLoad) brokerWork { return x.cold })
	return l
}

func (b *bench) broker(ctx context.Context, l *brokerLoad) error {
	n := b.nodes[l.broker]
	b.runs++
	topic := fmt.Sprintf("perf-%d", b.runs)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	if err := rig.CreateTopics(ctx, adm, nil, topic); err != nil {
		return err
	}
	if err := rig.Prefault(filepath.Join(b.dir, "touched"), l.records*(l.size+64)); err != nil {
		return err
	}
	if l.produce, err = b.perf(ctx, n, l.records, "produce", topic, "--quiet", "--json", "--brokers", n.Addr,
		"--records", strconv.Itoa(l.records), "--size", strconv.Itoa(l.size), "--acks", l.acks, "--compression", l.codec); err != nil {
		return err
	}
	if l.hot, err = b.perf(ctx, n, l.records, "consume", topic, "--quiet", "--json", "--brokers", n.Addr); err != nil {
		return err
	}
	if err := rig.DropPageCache(n.Dir); err != nil {
		return err
	}
	if l.cold, err = b.perf(ctx, n, l.records, "consume", topic, "--quiet", "--json", "--brokers", n.Addr); err != nil {
		return err
	}
	if _, err := adm.DeleteTopics(ctx, topic); err != nil {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	return nil
}

// perf runs one "millrace perf" command and returns its records per second and the broker's CPU time. It fails unless
// the command reports the given number of records and no errors.
func (b *bench) perf(ctx context.Context, n *rig.Broker, records int, args ...string) (brokerWork, error) {
	before, err := rig.Used(n.PID)
	if err != nil {
		return brokerWork{}, err
	}
	argv := append([]string{filepath.Join(b.bin, "millrace"), "perf"}, args...)
	text, err := exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
	if err != nil {
		return brokerWork{}, fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	after, err := rig.Used(n.PID)
	if err != nil {
		return brokerWork{}, err
	}
	var printed struct {
		Records          int     `json:"records"`
		Errors           int     `json:"errors"`
		RecordsPerSecond float64 `json:"records_per_second"`
	}
	if err := json.Unmarshal(text, &printed); err != nil {
		return brokerWork{}, fmt.Errorf("%s printed %q: %w", strings.Join(argv, " "), text, err)
	}
	if printed.Records != records || printed.Errors > 0 {
		return brokerWork{}, fmt.Errorf("%s: %d records and %d errors, want %d records", strings.Join(argv, " "), printed.Records, printed.Errors, records)
	}
	return brokerWork{printed.RecordsPerSecond, after.CPU - before.CPU}, nil
}
