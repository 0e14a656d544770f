// SPDX-License-Identifier: Apache-2.0

// Package input generates and sends the input of examples/rides.
package input

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	cities, drivers, riders = 8, 100, 200

	tick     = 960 * time.Millisecond // the time between two records, which gives 270,000 in three days
	maxDelay = 62                     // in ticks: just under a minute
)

// Trips are keyed by region. With four partitions, each region has its own. The quiet region has one trip every six
// hours.
var busyRegions = []string{"west", "north", "south"}

const quietRegion = "outback"

// History returns the records from begin to end in arrival order. A record's timestamp is its arrival time. The same
// arguments give the same records.
//
// Trips and pings arrive up to a minute after their event time, and their event times are unique. Drivers move, are
// deleted and come back, and cities are renamed. No delayed trip is overtaken by a change of its driver or city. The
// last records are one ping per driver and one trip, all at the end time.
func History(seed uint64, begin, end time.Time) []*kgo.Record {
	g := generator{rnd: rand.New(rand.NewPCG(seed, 0)), now: begin}
	for c := range cities {
		g.rename(c)
	}
	for d := range drivers {
		g.move(d)
	}
	for i, quiet := 0, begin; g.now.Add(tick).Before(end); i++ {
		g.now = g.now.Add(tick)
		// Give nearby records different milliseconds, so that their event times stay unique after the random delay.
		sent := g.now.Add(-time.Duration(1+i%maxDelay) * time.Millisecond)
		at := sent.Add(-time.Duration(g.rnd.IntN(maxDelay)) * tick)
		d := g.rnd.IntN(drivers)
		switch n := g.rnd.IntN(1000); {
		case n < 1:
			g.rename(g.rnd.IntN(cities))
		case n < 2:
			g.add("drivers", id("d", d), nil)
			g.driverChanged[d] = g.now
		case n < 10:
			g.move(d)
		case n < 550:
			g.ping(d, at)
		default:
			if at.Before(g.driverChanged[d]) || at.Before(g.cityChanged[g.cityOf[d]]) {
				at = sent
			}
			region := busyRegions[g.rnd.IntN(len(busyRegions))]
			if g.now.After(quiet) {
				region, quiet = quietRegion, quiet.Add(6*time.Hour)
			}
			g.trip(region, d, at, g.rnd.IntN(4) == 0)
		}
	}
	g.now = end
	for d := range drivers {
		g.ping(d, end)
	}
	g.trip(busyRegions[0], 0, end, false)
	return g.records
}

type generator struct {
	rnd           *rand.Rand
	now           time.Time
	records       []*kgo.Record
	cityOf        [drivers]int
	driverChanged [drivers]time.Time
	cityChanged   [cities]time.Time
}

func (g *generator) add(topic, key string, value []byte) {
	g.records = append(g.records, &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: g.now})
}

func (g *generator) rename(c int) {
	g.cityChanged[c] = g.now
	g.add("cities", id("c", c), fmt.Appendf(nil, `{"name":"Town %d","since":%q}`, len(g.records), format(g.now)))
}

func (g *generator) move(d int) {
	g.cityOf[d], g.driverChanged[d] = g.rnd.IntN(cities), g.now
	g.add("drivers", id("d", d), fmt.Appendf(nil, `{"city":%q,"since":%q}`, id("c", g.cityOf[d]), format(g.now)))
}

func (g *generator) ping(d int, at time.Time) {
	g.add("pings", id("d", d), fmt.Appendf(nil, `{"at":%q}`, format(at)))
}

func (g *generator) trip(region string, d int, at time.Time, cancelled bool) {
	cents := 400 + int(1200*g.rnd.ExpFloat64())
	g.add("trips", region, fmt.Appendf(nil, `{"id":%q,"rider":%q,"driver":%q,"cents":%d,"cancelled":%t,"at":%q}`,
		id("t", len(g.records)), id("r", g.rnd.IntN(riders)), id("d", d), cents, cancelled, format(at)))
}

func id(prefix string, n int) string { return fmt.Sprint(prefix, n) }

func format(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// Send produces a history, sped up by the factor speed, or slower if the broker cannot keep up.
func Send(ctx context.Context, client *kgo.Client, history []*kgo.Record, speed float64) error {
	began := time.Now()
	for rest := history; len(rest) > 0; {
		n := 1
		for n < len(rest) && table(rest[n]) == table(rest[0]) && rest[n].Timestamp.Sub(rest[0].Timestamp) <= 30*time.Second {
			n++
		}
		due := time.Duration(float64(rest[n-1].Timestamp.Sub(history[0].Timestamp)) / speed)
		select {
		case <-time.After(due - time.Since(began)):
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := client.ProduceSync(ctx, rest[:n]...).FirstErr(); err != nil {
			return fmt.Errorf("send the history: %w", err)
		}
		rest = rest[n:]
	}
	return nil
}

// table returns the table that r changes, or "" for a trip or a ping.
func table(r *kgo.Record) string {
	if r.Topic == "trips" || r.Topic == "pings" {
		return ""
	}
	return r.Topic
}
