// SPDX-License-Identifier: Apache-2.0

// Package orders has the records of the ordinary jobs. The Java programs and the hand-written loop in benchmarks/peers
// use the same JSON.
package orders

// An Order is an input record of about 200 bytes. Its key is ID, and its event time is its Kafka timestamp.
type Order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Product  string `json:"product"`
	Country  string `json:"country"`
	Status   string `json:"status"` // Paid or Declined
	Cents    int64  `json:"cents"`
	Pieces   int    `json:"pieces"`
	Agent    string `json:"agent"`
}

// The values of Order.Status.
const (
	Paid     = "paid"
	Declined = "declined"
)

// A Customer is a row of the table that orders are joined with. Its key is Order.Customer.
type Customer struct {
	Name    string `json:"name"`
	Tier    string `json:"tier"`
	Address string `json:"address"`
}

// Enriched is an order with the name and tier of its customer.
type Enriched struct {
	Order
	Name string `json:"name"`
	Tier string `json:"tier"`
}

// Totals aggregates orders.
type Totals struct {
	Orders  int64 `json:"orders"`
	Cents   int64 `json:"cents"`
	Largest int64 `json:"largest"`
}

// A Summary has the totals of a customer in a window or session.
type Summary struct {
	Customer string `json:"customer"`
	Start    int64  `json:"start"` // in ms since the Unix epoch
	Totals
}

// An Alert reports two declined orders and then a paid one.
type Alert struct {
	Customer string `json:"customer"`
	ID       string `json:"id"`    // of the paid order
	Cents    int64  `json:"cents"` // of all three orders
}
