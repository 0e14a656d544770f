// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"encoding/json/v2"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// An order is an input record. The join adds the name and the tier.
type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Product  string `json:"product"`
	Country  string `json:"country"`
	Status   string `json:"status"`
	Cents    int64  `json:"cents"`
	Pieces   int    `json:"pieces"`
	Agent    string `json:"agent"`
	Name     string `json:"name"`
	Tier     string `json:"tier"`
	time     int64
}

// A customer is the state of one key. Each job uses some of the fields.
type customer struct {
	Name string `json:"name"`
	Tier string `json:"tier"`

	start, closes, orders, cents, largest int64 // of the open window or session

	declined [2]struct{ time, cents int64 } // the latest declined orders since a paid one
}

// encode returns the changelog's value.
func (c *customer) encode() (b []byte) {
	d := c.declined
	for _, n := range []int64{c.start, c.closes, c.orders, c.cents, c.largest, d[0].time, d[0].cents, d[1].time, d[1].cents} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// A job takes orders in the order of event time. All times are in ms.
type job struct {
	*loop
	grace     int64
	add       func(order)
	customers map[string]*customer
}

func newJob(name string, l *loop) (*job, error) {
	j := &job{loop: l, grace: 2000, customers: map[string]*customer{}}
	switch name {
	case "windows":
		j.add = func(o order) { start := o.time - o.time%10_000; j.aggregate(o, start, start+10_000) }
	case "sessions":
		j.add = func(o order) { j.aggregate(o, o.time, o.time+1001) }
	case "pattern":
		j.add = j.match
	case "join":
		j.add, j.grace = j.join, 0
	default:
		return nil, fmt.Errorf("there is no job %q", name)
	}
	return j, nil
}

// change returns a customer's state, and marks it for the changelog.
func (j *job) change(key string) *customer {
	c := j.customers[key]
	if c == nil {
		c = new(customer)
		j.customers[key] = c
	}
	j.changed[key] = c
	return c
}

// aggregate adds an order to the open window or session, or else to a new one with the given start.
func (j *job) aggregate(o order, start, closes int64) {
	c := j.change(o.Customer)
	j.closeDue(o.Customer, c, o.time)
	if c.orders == 0 {
		c.start = start
	}
	c.closes, c.orders, c.cents, c.largest = closes, c.orders+1, c.cents+o.Cents, max(c.largest, o.Cents)
}

// advance emits the windows and sessions that no later order can belong to.
func (j *job) advance(watermark int64) {
	for key, c := range j.customers {
		j.closeDue(key, c, watermark)
	}
}

func (j *job) closeDue(key string, c *customer, now int64) {
	if c.orders > 0 && c.closes <= now {
		j.emit(key, fmt.Appendf(nil, `{"customer":%q,"start":%d,"orders":%d,"cents":%d,"largest":%d}`, key, c.start, c.orders, c.cents, c.largest))
		*j.change(key) = customer{}
	}
}

// match finds two declined orders and then a paid one within a minute.
func (j *job) match(o order) {
	if o.Status == "declined" {
		d := &j.change(o.Customer).declined
		d[0], d[1].time, d[1].cents = d[1], o.time, o.Cents
	} else if c := j.customers[o.Customer]; c != nil && c.declined[1].time != 0 {
		if d := c.declined; o.time-d[0].time < 60_000 {
			j.emit(o.Customer, fmt.Appendf(nil, `{"customer":%q,"id":%q,"cents":%d}`, o.Customer, o.ID, d[0].cents+d[1].cents+o.Cents))
		}
		*j.change(o.Customer) = customer{}
	}
}

func (j *job) join(o order) {
	if c := j.customers[o.Customer]; c != nil {
		o.Name, o.Tier = c.Name, c.Tier
		value, _ := json.Marshal(&o) // strings and numbers cannot fail
		j.emit(o.Customer, value)
	}
}

// loadTable reads the customers once. Their topic has one record for each, and does not change.
func (j *job) loadTable(ctx context.Context, adm *kadm.Client, broker, topic string) error {
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	rows := 0
	ends.Each(func(end kadm.ListedOffset) { rows += int(end.Offset) })
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for len(j.customers) < rows {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			c := new(customer)
			if err := json.Unmarshal(r.Value, c); err != nil {
				return err
			}
			j.customers[string(r.Key)] = c
		}
	}
	return nil
}
