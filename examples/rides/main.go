// SPDX-License-Identifier: Apache-2.0

// Rides is the backend of a ride-hailing service. It joins each completed trip with its driver's city, summarizes each
// city's last hour every 15 minutes, derives the drivers' shifts from their pings, and reports riders who cancel three
// trips in a row.
//
//	go run ./examples/rides
//	go run ./examples/rides/feed --span 6h --speed 600
//	kcat -C -b 127.0.0.1:9092 -t city-hours -f '%k %s\n'
//
// It also runs over files, and then exits:
//
//	go run ./examples/rides/feed --span 72h --dir history
//	go run ./examples/rides --input trips=history/trips --input drivers=history/drivers --input cities=history/cities \
//		--output city-hours=hours.csv
//
// All operators use the event time in the records' values. Trips and pings may be out of order by up to the grace
// period. The tables keep no history, so a delayed trip can be joined with a driver's row that is newer than the trip.
// A table with [ktable.Versioned] would prevent that.
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A Trip is a completed or cancelled trip. Its key is the region that dispatched it.
type Trip struct {
	ID        string    `json:"id"`
	Rider     string    `json:"rider"`
	Driver    string    `json:"driver"`
	Cents     int64     `json:"cents"`
	Cancelled bool      `json:"cancelled"`
	At        time.Time `json:"at"`
}

// A Ping shows that the driver in its key is at work.
type Ping struct {
	At time.Time `json:"at"`
}

// A Driver is the city in which a driver works, valid from Since.
type Driver struct {
	City  string    `json:"city"`
	Since time.Time `json:"since"`
}

// A City is a city's name, valid from Since.
type City struct {
	Name  string    `json:"name"`
	Since time.Time `json:"since"`
}

// A Place is the id and the name of a city.
type Place struct {
	City string `json:"city"`
	Name string `json:"name"`
}

// A Ride is a completed trip with the place where its driver worked at that time.
type Ride struct {
	Trip   string `json:"trip"`
	Driver string `json:"driver"`
	Cents  int64  `json:"cents"`
	Place  Place  `json:"place"`
}

// An Hour sums up the rides of a city.
type Hour struct {
	From  time.Time `json:"from"`
	Rides int64     `json:"rides"`
	Top   []Earner  `json:"top"`       // the five drivers who earned most
	P95   float64   `json:"p95_cents"` // of the fares, within 1%
}

// An Earner is a driver with the sum of their fares.
type Earner struct {
	Driver string `json:"driver"`
	Cents  int64  `json:"cents"`
}

// A Shift is a series of a driver's pings that are at most ten minutes apart.
type Shift struct {
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	Pings int64     `json:"pings"`
}

// An Alert names three trips in a row that a rider has cancelled within half an hour.
type Alert struct {
	Trips []string `json:"trips"`
}

// The topics. A null value deletes a driver.
var (
	Trips   = topic.JSON[string, Trip]("trips").Time(func(t Trip) time.Time { return t.At })
	Pings   = topic.JSON[string, Ping]("pings").Time(func(p Ping) time.Time { return p.At })
	Drivers = topic.JSON[string, Driver]("drivers").Time(func(d Driver) time.Time { return d.Since })
	Cities  = topic.JSON[string, City]("cities").Time(func(c City) time.Time { return c.Since })

	Rides  = topic.JSON[string, Ride]("rides")         // by driver
	Hours  = topic.JSON[string, Hour]("city-hours")    // by city
	Shifts = topic.JSON[string, Shift]("shifts")       // by driver
	Alerts = topic.JSON[string, Alert]("rider-alerts") // by rider
)

// grace is how long results wait for records that are out of order.
const grace = 2 * time.Minute

func topology() *processor.Topology {
	t := processor.NewTopology("rides")
	trips := kstream.From(t, Trips)

	places := ktable.From(t, "drivers", Drivers).JoinForeign("driver-cities", ktable.From(t, "cities", Cities),
		func(_ string, d Driver) string { return d.City },
		func(d Driver, c City) Place { return Place{d.City, c.Name} },
		ktable.Store("places"))
	rides := trips.
		Filter(func(_ string, t Trip) bool { return !t.Cancelled }).
		SelectKey(func(_ string, t Trip) string { return t.Driver }).
		JoinTable(places, func(t Trip, p Place) Ride { return Ride{t.ID, t.Driver, t.Cents, p} }, kstream.Named("by-driver"))
	rides.To(Rides)

	rides.GroupBy("by-city", func(_ string, r Ride) string { return r.Place.City }).
		Windowed(window.Hopping(time.Hour, 15*time.Minute).Grace(grace)).
		Emit(window.OnClose).
		Aggregate("hours", agg.Struct(takings)).
		MapTo(Hours, hour)

	kstream.From(t, Pings).GroupByKey().
		Sessions(window.Session(10*time.Minute).Grace(grace)).
		Emit(window.OnClose).
		Count("shifts").
		MapTo(Shifts, shift)

	byRider := trips.GroupBy("by-rider", func(_ string, t Trip) string { return t.Rider })
	cep.Detect(byRider, "cancellations", threeCancellations, alert, cep.Lateness(grace)).To(Alerts)
	return t
}

// Takings are the aggregates of a city's open window.
type Takings struct {
	Drivers agg.Leaders[string, int64]
	Fares   agg.Distribution
}

func takings(t *Takings, f *agg.Fields[Ride]) {
	cents := func(r Ride) int64 { return r.Cents }
	f.Set(&t.Drivers, agg.TopBy(5, func(r Ride) string { return r.Driver }, cents))
	f.Set(&t.Fares, agg.Quantiles(cents))
}

func hour(w window.Key[string], t Takings) (string, Hour) {
	h := Hour{From: w.StartTime(), Rides: t.Fares.Count(), P95: t.Fares.Quantile(0.95)}
	for _, driver := range t.Drivers.Values() {
		h.Top = append(h.Top, Earner{driver.Key, driver.Sum})
	}
	return w.Key, h
}

func shift(s window.SessionKey[string], pings int64) (string, Shift) {
	return s.Key, Shift{s.StartTime(), s.EndTime(), pings}
}

var threeCancellations = cep.Begin("cancelled", func(t Trip) bool { return t.Cancelled }).Times(3).
	Without(func(t Trip) bool { return !t.Cancelled }).
	Within(30 * time.Minute).
	AfterMatch(cep.SkipPastLast)

func alert(m cep.Match[Trip]) (a Alert) {
	for _, t := range m.Of("cancelled") {
		a.Trips = append(a.Trips, t.ID)
	}
	return a
}

func main() { millrace.Main(topology()) }
