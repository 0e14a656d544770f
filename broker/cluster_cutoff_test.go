// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
)

func TestALeaderThatIsCutOffAcknowledgesNothingAndDropsItsOwnRecords(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		old := s.at(1)
		mustProduce(old, "t", "a")
		s.cut(1, true)
		if p := produce(old, -1, "t", 0, batch("lost", "lost")); p.ErrorCode != kerr.RequestTimedOut.Code {
			t.Errorf("cut off: code %d", p.ErrorCode)
		}
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		mustProduce(s.at(2), "t", "b")
		if _, err := old.nc.Read(make([]byte, 1)); err == nil || s.brokers[1].Health() == nil {
			t.Errorf("it keeps its client (%v) or is healthy", err)
		}
		s.cut(1, false)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [1 2 3]")
		s.stop(2)
		s.awaitRecords(1, "t", "a", "b")
	})
}

func TestALeaderThatIsCutOffTellsNoProducerThatItsRecordsAreMissing(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		send := func(c *client, sequence int32, want *kerr.Error) {
			t.Helper()
			b := batchWith([]seglog.BatchOption{seglog.WithProducer(7, 0, sequence)}, fmt.Sprint(sequence))
			p := do[*kmsg.ProduceResponse](c, produceRequest(11, -1, "t", topicID{}, 0, b)).Topics[0].Partitions[0]
			if got := kerr.TypedErrorForCode(p.ErrorCode); got != want || p.CurrentLeader.LeaderID != -1 {
				t.Errorf("sequence %d: %v with a hint at broker %d, want %v", sequence, got, p.CurrentLeader.LeaderID, want)
			}
		}
		old := s.at(1)
		send(old, 0, nil)
		send(old, 2, kerr.OutOfOrderSequenceNumber)
		s.cut(1, true)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		send(s.at(2), 1, nil)
		send(old, 2, kerr.NotLeaderForPartition)
		send(s.at(2), 2, nil)
		s.cut(1, false)
		s.awaitRecords(2, "t", "0", "1", "2")
	})
}

func TestALeaderThatIsCutOffDoesNotJudgeByAnOpenTransaction(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		cl := s.client(kgo.TransactionalID("x"))
		s.must(cl.BeginTransaction())
		s.must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		id, epoch, err := cl.ProducerID(t.Context())
		s.must(err)
		old, outside := s.at(1), batchWith([]seglog.BatchOption{seglog.WithProducer(id, epoch, 1)}, "outside")
		if p := produce(old, -1, "t", 0, outside); p.ErrorCode != kerr.InvalidTxnState.Code {
			t.Errorf("in touch: code %d", p.ErrorCode)
		}
		s.cut(1, true)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		if p := produce(old, -1, "t", 0, outside); p.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("cut off: code %d", p.ErrorCode)
		}
	})
}
