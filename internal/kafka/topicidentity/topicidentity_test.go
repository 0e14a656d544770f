// SPDX-License-Identifier: Apache-2.0

package topicidentity_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
)

func TestTheSumOfARecordNeverChanges(t *testing.T) {
	got := topicidentity.Of(7, 1000, []byte("k"), []byte("v"), []kgo.RecordHeader{{Key: "h", Value: []byte("x")}})
	if want := (topicidentity.Record{Offset: 7, Sum: 4975175621814048039}); got != want {
		t.Errorf("Of() = %v, want %v", got, want)
	}
}

func TestFindSaysWhatIsAtAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
		must(err)
		defer b.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(brokerproxy.Redpanda().Wrap(b.Dial)), kgo.TransactionalID("t"))
		must(err)
		defer client.Close()
		admin := kadm.NewClient(client)
		_, err = admin.CreateTopic(t.Context(), 1, 1, map[string]*string{
			"cleanup.policy": new("compact,delete"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0"),
		}, "t")
		must(err)
		seen := map[int64]topicidentity.Record{}
		for _, keys := range [][]string{{"a", "b", "c", "b"}, {"d"}} { // markers are at 4 and 6
			must(client.BeginTransaction())
			for _, k := range keys {
				r, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(k), Value: []byte("v")}).First()
				must(err)
				seen[r.Offset] = topicidentity.OfFetched(r)
			}
			must(client.EndTransaction(t.Context(), kgo.TryCommit))
			time.Sleep(10 * time.Minute)
		}
		var before kadm.Offsets
		before.AddOffset("t", 0, 1, -1)
		_, err = admin.DeleteRecords(t.Context(), before)
		must(err)
		for offset, want := range []struct {
			status  topicidentity.Status
			refutes bool
		}{
			0: {topicidentity.Deleted, false}, 1: {topicidentity.Compacted, false}, 2: {}, 3: {}, 4: {topicidentity.Present, true}, 5: {},
			6: {topicidentity.Present, true}, 7: {topicidentity.Beyond, true}, 8: {topicidentity.Beyond, true},
		} {
			found, err := topicidentity.Find(t.Context(), client, "t", 0, int64(offset))
			must(err)
			if refutes := found.Refutes(seen[int64(offset)]); found.Status != want.status || refutes != want.refutes {
				t.Errorf("offset %d: status %d, refutes: %t; want %v", offset, found.Status, refutes, want)
			}
		}
	})
}
