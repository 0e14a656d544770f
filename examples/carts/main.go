// SPDX-License-Identifier: Apache-2.0

// Carts finds abandoned shopping carts: carts with items that have not changed for half an hour.
//
//	go run ./examples/carts
//	echo 'ann:{"event":"add","item":"tea"}' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t shopping -K:
//	kcat -C -b 127.0.0.1:9092 -t left-carts -f '%k %s\n'
//
// It shows a custom processor with a store and a timer for each key, for logic that no built-in operator covers.
package main

import (
	"errors"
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

// A Cart holds a shopper's items.
type Cart struct {
	Items []string `json:"items"`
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

	onEvent := func(pc *processor.Context[string, Cart], r processor.Record[string, Event]) error {
		cart, _, err := carts.In(pc).Get(r.Key)
		if err != nil {
			return err
		}
		if cart = cart.after(r.Value); len(cart.Items) == 0 {
			return errors.Join(carts.In(pc).Delete(r.Key), pc.Timers().Cancel("left"))
		}
		return errors.Join(carts.In(pc).Put(r.Key, cart), pc.Timers().Set("left", r.Timestamp+left.Milliseconds()))
	}
	onLeft := func(pc *processor.Context[string, Cart], timer processor.Timer[string]) error {
		cart, ok, err := carts.In(pc).Get(timer.Key)
		if !ok {
			return err
		}
		result := processor.Record[string, Cart]{Key: timer.Key, Value: cart, Timestamp: timer.Timestamp}
		return errors.Join(carts.In(pc).Delete(timer.Key), pc.Forward(result))
	}
	kstream.From(t, Shopping).Process("watch", onEvent, carts, kstream.OnTimer(onLeft)).To(LeftCarts)
	return t
}

// after returns the cart with e applied. It copies the items, because the store owns the old slice.
func (c Cart) after(e Event) Cart {
	now := Cart{Items: slices.Clone(c.Items)}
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
	// SourceIdleness advances event time while there is no input, so that the timers still fire.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{SourceIdleness: time.Minute}})
}
