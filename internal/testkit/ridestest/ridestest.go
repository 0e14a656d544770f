// SPDX-License-Identifier: Apache-2.0

// Package ridestest computes the results of examples/rides naively, from the whole input at once, and compares them
// with the output of a run. It shares no code with the engine or the example.
package ridestest

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	rides, hours, shifts, alerts = "rides", "city-hours", "shifts", "rider-alerts"

	grace, hop, gap, within = 2 * time.Minute, 15 * time.Minute, 10 * time.Minute, 30 * time.Minute
)

// The topics of the example.
var (
	Inputs  = []string{"trips", "pings", "drivers", "cities"}
	Outputs = []string{rides, hours, shifts, alerts}
)

// An event has the fields of all inputs.
type event struct {
	ID, Rider, Driver, City, Name string
	Cents                         int64
	Cancelled                     bool
	At, Since                     time.Time
	key                           string
}

// A result has the fields of all outputs.
type result struct {
	Trip   string    `json:"trip,omitzero"`
	Driver string    `json:"driver,omitzero"`
	Cents  int64     `json:"cents,omitzero"`
	Place  place     `json:"place,omitzero"`
	From   time.Time `json:"from,omitzero"`
	To     time.Time `json:"to,omitzero"`
	Rides  int       `json:"rides,omitzero"`
	Top    []earner  `json:"top,omitzero"`
	P95    float64   `json:"p95_cents,omitzero"`
	Pings  int       `json:"pings,omitzero"`
	Trips  []string  `json:"trips,omitzero"`
}

type place struct {
	City string `json:"city"`
	Name string `json:"name"`
}

type earner struct {
	Driver string `json:"driver"`
	Cents  int64  `json:"cents"`
}

func (r result) String() string {
	text, err := json.Marshal(r)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// matches reports whether r equals want, allowing for the 1% error of quantiles.
func (r result) matches(want result) bool {
	if math.Abs(r.P95-want.P95) <= want.P95*0.010001 {
		r.P95 = want.P95
	}
	return r.String() == want.String()
}

// An identity identifies a result across all output topics.
type identity struct{ topic, key, detail string }

func identify(topic, key string, r result) identity {
	return identity{topic, key, r.From.Format(time.RFC3339Nano) + r.Trip + strings.Join(r.Trips, " ")}
}

// A Comparison holds the expected results, and the results that a run has produced so far.
type Comparison struct {
	t       testing.TB
	want    map[identity]result
	got     map[identity][]result
	missing int
}

// Expect computes the results that are final once event time has reached the given time.
func Expect(t testing.TB, history []*kgo.Record, now time.Time) *Comparison {
	t.Helper()
	events := map[string][]event{}
	for _, r := range history {
		e := event{key: string(r.Key), Since: r.Timestamp} // a tombstone has only its timestamp
		if r.Value != nil {
			if err := json.Unmarshal(r.Value, &e, json.MatchCaseInsensitiveNames(true)); err != nil {
				t.Fatalf("%s in %s: %v", r.Value, r.Topic, err)
			}
		}
		events[r.Topic] = append(events[r.Topic], e)
	}
	for _, topic := range []string{"trips", "pings"} {
		slices.SortStableFunc(events[topic], func(a, b event) int { return a.At.Compare(b.At) })
	}
	c := &Comparison{t: t, want: map[identity]result{}, got: map[identity][]result{}}
	key := func(e event) string { return e.key }
	final := now.Add(-grace)
	joined := c.expectRides(events["trips"], group(events["drivers"], key), group(events["cities"], key))
	for city, trips := range group(joined, func(e event) string { return e.City }) {
		c.expectHours(city, trips, final)
	}
	for driver, pings := range group(events["pings"], key) {
		c.expectShifts(driver, pings, final)
	}
	for rider, trips := range group(events["trips"], func(e event) string { return e.Rider }) {
		c.expectAlerts(rider, trips, final)
	}
	c.missing = len(c.want)
	return c
}

func group(events []event, by func(event) string) map[string][]event {
	groups := map[string][]event{}
	for _, e := range events {
		groups[by(e)] = append(groups[by(e)], e)
	}
	return groups
}

func (c *Comparison) expect(topic, key string, r result) { c.want[identify(topic, key, r)] = r }

// rowAt returns the last change of a row up to a time.
func rowAt(changes []event, at time.Time) (row event) {
	for _, change := range changes {
		if !change.Since.After(at) {
			row = change
		}
	}
	return row
}

// expectRides adds to the expected results a ride for each completed trip whose driver and city exist, and returns
// those trips with their cities.
func (c *Comparison) expectRides(trips []event, drivers, cities map[string][]event) (joined []event) {
	for _, t := range trips {
		t.City = rowAt(drivers[t.Driver], t.At).City
		if name := rowAt(cities[t.City], t.At).Name; name != "" && !t.Cancelled {
			c.expect(rides, t.Driver, result{Trip: t.ID, Driver: t.Driver, Cents: t.Cents, Place: place{t.City, name}})
			joined = append(joined, t)
		}
	}
	return joined
}

func (c *Comparison) expectHours(city string, trips []event, final time.Time) {
	for from := trips[0].At.Truncate(hop).Add(hop - time.Hour); !from.Add(time.Hour).After(final); from = from.Add(hop) {
		var fares []int64
		sums := map[string]int64{}
		for _, t := range trips {
			if !t.At.Before(from) && t.At.Before(from.Add(time.Hour)) {
				fares = append(fares, t.Cents)
				sums[t.Driver] += t.Cents
			}
		}
		if len(fares) == 0 {
			continue
		}
		slices.Sort(fares)
		rank := (95*len(fares) + 99) / 100
		hour := result{From: from, Rides: len(fares), P95: float64(fares[rank-1])}
		for _, driver := range slices.Sorted(maps.Keys(sums)) {
			hour.Top = append(hour.Top, earner{driver, sums[driver]})
		}
		slices.SortStableFunc(hour.Top, func(a, b earner) int { return cmp.Compare(b.Cents, a.Cents) })
		hour.Top = hour.Top[:min(5, len(hour.Top))]
		c.expect(hours, city, hour)
	}
}

func (c *Comparison) expectShifts(driver string, pings []event, final time.Time) {
	first := 0
	for i, p := range pings {
		if i+1 < len(pings) && pings[i+1].At.Sub(p.At) <= gap {
			continue
		}
		if p.At.Add(gap).Before(final) {
			c.expect(shifts, driver, result{From: pings[first].At, To: p.At, Pings: i + 1 - first})
		}
		first = i + 1
	}
}

func (c *Comparison) expectAlerts(rider string, trips []event, final time.Time) {
	for i := 0; i+2 < len(trips); i++ {
		x, y, z := trips[i], trips[i+1], trips[i+2]
		if x.Cancelled && y.Cancelled && z.Cancelled && z.At.Sub(x.At) < within && z.At.Before(final) {
			c.expect(alerts, rider, result{Trips: []string{x.ID, y.ID, z.ID}})
			i += 2
		}
	}
}

// Add adds a record from an output topic.
func (c *Comparison) Add(topic string, key, value []byte) {
	c.t.Helper()
	var r result
	if err := json.Unmarshal(value, &r, json.RejectUnknownMembers(true)); err != nil {
		c.t.Fatalf("%s in %s: %v", value, topic, err)
	}
	id := identify(topic, string(key), r)
	if _, wanted := c.want[id]; wanted && c.got[id] == nil {
		c.missing--
	}
	c.got[id] = append(c.got[id], r)
}

// Missing returns the number of expected results for which no record, right or wrong, has arrived.
func (c *Comparison) Missing() int { return c.missing }

// Check fails the test for each topic that differs, with the number of differences of each kind and the first few.
func (c *Comparison) Check() {
	c.t.Helper()
	for _, topic := range Outputs {
		expected, differences := 0, map[string][]string{}
		note := func(kind string, id identity, text string) {
			differences[kind] = append(differences[kind], id.key+" "+text)
		}
		for id, want := range c.want {
			if id.topic != topic {
				continue
			}
			expected++
			switch got := c.got[id]; {
			case len(got) == 0:
				note("missing", id, want.String())
			case len(got) > 1:
				note("repeated", id, fmt.Sprint(got))
			case !got[0].matches(want):
				note("wrong", id, fmt.Sprintf("got %v\n\t  want %v", got[0], want))
			}
		}
		for id, got := range c.got {
			if _, wanted := c.want[id]; id.topic == topic && !wanted {
				note("unexpected", id, fmt.Sprint(got))
			}
		}
		if expected == 0 {
			c.t.Errorf("%s: the input is too short to give a result", topic)
		} else if len(differences) == 0 {
			c.t.Logf("%s: all %d results are right", topic, expected)
		}
		for _, kind := range slices.Sorted(maps.Keys(differences)) {
			all := slices.Sorted(slices.Values(differences[kind]))
			c.t.Errorf("%s: %d %s, of %d expected:\n\t%s", topic, len(all), kind, expected, strings.Join(all[:min(3, len(all))], "\n\t"))
		}
	}
}
