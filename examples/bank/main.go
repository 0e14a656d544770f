// SPDX-License-Identifier: Apache-2.0

// Bank moves money between accounts. Each account belongs to one task. The payer's task debits a transfer and forwards
// it to the payee's task, which credits it. A transfer is rejected if the payer's balance is too low.
//
//	go run ./examples/bank
//	alias transfer='kcat -P -b 127.0.0.1:9092 -t transfers'
//	echo '{"id":"t1","to":"ann","amount":10000}' | transfer
//	echo '{"id":"t2","from":"ann","to":"bob","amount":2500}' | transfer
//	echo '{"id":"t3","from":"bob","to":"ann","amount":9900}' | transfer
//	kcat -C -b 127.0.0.1:9092 -t outcomes -f '%k %s\n'
//	curl '127.0.0.1:8092/api/stores/balances/rows'
//
// A transfer without "from" is a deposit.
package main

import (
	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A Transfer moves an amount, in cents, from one account to another.
type Transfer struct {
	ID     string `json:"id"`
	From   string `json:"from,omitempty"` // empty for a deposit
	To     string `json:"to"`
	Amount int64  `json:"amount"`
	Status Status `json:"status"`
}

// Status is the state of a transfer. Booked and Refused are final.
type Status string

// The states of a transfer.
const (
	Requested Status = "requested"
	Debited   Status = "debited"
	Booked    Status = "booked"
	Refused   Status = "refused"
)

// The topics. Postings are keyed by the account to update next, and outcomes by the transfer's id.
var (
	Transfers = topic.JSON[topic.NoKey, Transfer]("transfers")
	Postings  = topic.JSON[string, Transfer]("postings")
	Outcomes  = topic.JSON[string, Transfer]("outcomes")
)

// Balances stores the balance of each account, in cents.
var Balances = state.KeyValue[string, int64]("balances")

func topology() *processor.Topology {
	t := processor.NewTopology("bank")
	balances := processor.AddRows(t, Balances)

	route(kstream.From(t, Transfers).OnError(processor.DeadLetter("bad-transfers")).MapValues(accept))
	route(kstream.From(t, Postings).
		ProcessValues("post", func(pc *processor.Context[string, Transfer], r processor.Record[string, Transfer]) error {
			balance, _, err := balances.In(pc).Get(r.Key)
			if err != nil {
				return err
			}
			balance, r.Value.Status = post(balance, r.Value)
			if err := balances.In(pc).Put(r.Key, balance); err != nil {
				return err
			}
			return pc.Forward(r)
		}, balances))
	return t
}

// accept sets a transfer's initial status. It rejects invalid transfers. A deposit has no account to debit, so it
// starts as Debited.
func accept(tr Transfer) Transfer {
	switch {
	case tr.ID == "", tr.To == "", tr.Amount <= 0:
		tr.Status = Refused
	case tr.From == "":
		tr.Status = Debited
	default:
		tr.Status = Requested
	}
	return tr
}

// post debits or credits one account. It returns the new balance and the transfer's new status.
func post(balance int64, tr Transfer) (int64, Status) {
	switch {
	case tr.Status == Debited:
		return balance + tr.Amount, Booked
	case balance < tr.Amount:
		return balance, Refused
	default:
		return balance - tr.Amount, Debited
	}
}

// route sends finished transfers to Outcomes, and the others to Postings under the account to update next.
func route[K any](transfers *kstream.KStream[K, Transfer]) {
	done, open := transfers.Branch(func(_ K, tr Transfer) bool { return tr.Status == Booked || tr.Status == Refused })
	done.SelectKey(func(_ K, tr Transfer) string { return tr.ID }).To(Outcomes)
	open.SelectKey(func(_ K, tr Transfer) string {
		if tr.Status == Debited {
			return tr.To
		}
		return tr.From
	}).To(Postings)
}

func main() { millrace.Main(topology()) }
