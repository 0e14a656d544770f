// SPDX-License-Identifier: Apache-2.0

// Carts finds abandoned shopping carts: carts with items that have not changed for half an hour.
//
//	go run ./examples/carts
//	echo 'ann:{"event":"add","item":"tea"}' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t shopping -K:
//	kcat -C -b 127.0.0.1:9092 -t left-carts -f '%k %s\n'
//
// It shows a custom processor with a store and a timer, for logic that no built-in operator covers.
package main

import (
	"slices"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// An Event is one action of a shopper.
type Event struct {
	Event string `json:"event"` // add, remove or pay
	Item  string `json:"item,omitempty"`
}

// A Cart holds a shopper's items and the time of the last event.
type Cart struct {
	Items   []string  `json:"items"`
	Touched time.Time `json:"touched"`
}

// The topics, keyed by shopper.
var (
	Shopping  = topic.JSON[string, Event]("shopping")
	LeftCarts = topic.JSON[string, Cart]("left-carts")
)

// left is how long a cart must be untouched to count as abandoned.
const left = 30 * time.Minute

func topology() *processor.Topology {
	t := processor.NewTopology("carts")
	carts := processor.AddRows(t, state.KeyValue[string, Cart]("carts"))

	watch := func(pc *processor.Context[string, Cart]) (func(processor.Record[string, Event]) error, error) {
		rows := carts.In(pc)
		pc.EveryStreamTime(time.Minute, func(now int64) error {
			all := rows.All()
			defer all.Close()
			for shopper, cart := range all.Seq() {
				if time.UnixMilli(now).Sub(cart.Touched) < left {
					continue
				}
				if err := rows.Delete(shopper); err != nil {
					return err
				}
				if err := pc.Forward(processor.Record[string, Cart]{Key: shopper, Value: cart, Timestamp: now}); err != nil {
					return err
				}
			}
			return all.Err()
		})
		return func(r processor.Record[string, Event]) error {
			cart, _, err := rows.Get(r.Key)
			if err != nil {
				return err
			}
			cart = cart.after(r.Value, time.UnixMilli(r.Timestamp).UTC())
			if len(cart.Items) == 0 {
				return rows.Delete(r.Key)
			}
			return rows.Put(r.Key, cart)
		}, nil
	}
	kstream.From(t, Shopping).ProcessWith("watch", watch, carts).To(LeftCarts)
	return t
}

// after returns the cart with e applied. It copies the items, because the store owns the old slice.
func (c Cart) after(e Event, at time.Time) Cart {
	now := Cart{Items: slices.Clone(c.Items), Touched: at}
	switch e.Event {
	case "add":
		now.Items = append(now.Items, e.Item)
	case "remove":
		if i := slices.Index(now.Items, e.Item); i >= 0 {
			now.Items = slices.Delete(now.Items, i, i+1)
		}
	case "pay":
		now.Items = nil
	}
	return now
}

func main() {
	// SourceIdleness advances event time while there is no input, so that the timer still fires.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{SourceIdleness: time.Minute}})
}
