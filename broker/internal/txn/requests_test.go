// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"context"
	"log/slog"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/internal/testkit"
)

// emptyLogs have no records and no transactions.
type emptyLogs struct {
	machine.Log
	Logs
}

func (emptyLogs) Replay(context.Context, int32, func(machine.Entry) error) error { return nil }

func (emptyLogs) Open() []Open { return nil }

// The partitions answer at the same time, each under a token of its own.
func TestEveryPartitionAnswersAList(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	c := New(Config{Log: emptyLogs{}, Logs: emptyLogs{}, Partitions: 50, Logger: slog.New(slog.DiscardHandler)})
	c.Start(ctx)
	defer c.Close()
	for i := range 5000 {
		id := strconv.Itoa(i * i)
		c.ask(ctx, id, func(t token) event { return describeEvent{t, id} }) // so that the tokens differ
		if code := c.ListTransactions(ctx, kmsg.NewPtrListTransactionsRequest()).ErrorCode; code != 0 {
			t.Fatalf("list %d has the error code %d", i, code)
		}
	}
}
