// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// An aborted transaction leaves a gap in the offsets, as compaction does.
func TestAReaderThatMayHaveMissedDeletionsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		brokers := brokertest.NewCluster(t)
		open := func(more ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(more, kgo.SeedBrokers(strings.Split(brokertest.Seeds, ",")...), kgo.Dialer(brokers.Dial))...)
		}
		writer, err := open(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("log"))
		must(writer, err)
		defer writer.Close()
		must(kadm.NewClient(writer).CreateTopic(ctx, 1, 1, map[string]*string{"delete.retention.ms": new("3600000")}, "log"))
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} { // offsets 0 to 3, with the markers
			must(nil, writer.BeginTransaction())
			must(writer.ProduceSync(ctx, &kgo.Record{Key: []byte("k")}).First())
			must(nil, writer.EndTransaction(ctx, end))
		}
		for _, c := range []struct {
			from   int64
			behind time.Duration
			want   error
		}{{0, time.Hour, ErrBehind}, {0, time.Minute, nil}, {2, time.Hour, nil}} {
			if err := pollOnce(ctx, open, c.from, c.behind); !errors.Is(err, c.want) {
				t.Errorf("%v behind, from offset %d: got %v, want %v", c.behind, c.from, err, c.want)
			}
		}
	})
}

func pollOnce(ctx context.Context, open func(...kgo.Opt) (*kgo.Client, error), from int64, behind time.Duration) error {
	log, err := newChangelog(open, "store", "log", changelogs{0: from}, time.Now().Add(-behind))
	if err != nil {
		return err
	}
	defer log.client.Close()
	_, err = log.poll(ctx)
	return err
}
