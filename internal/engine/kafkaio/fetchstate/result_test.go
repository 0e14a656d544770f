// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
)

func TestTheCodesOfAFetchAreToldApart(t *testing.T) {
	tests := []struct {
		code                  *kerr.Error
		retriable, outOfRange bool
	}{
		{kerr.NotLeaderForPartition, true, false},
		{kerr.FencedLeaderEpoch, true, false},
		{kerr.UnknownLeaderEpoch, true, false},
		{kerr.UnknownTopicID, true, false},
		{kerr.UnknownTopicOrPartition, true, false},
		{kerr.KafkaStorageError, true, false},
		{kerr.OffsetNotAvailable, true, false},
		{kerr.OffsetOutOfRange, false, true},
		{kerr.TopicAuthorizationFailed, false, false},
		{kerr.UnknownServerError, false, false},
	}
	for _, tt := range tests {
		a := new(Item).result(&kmsg.FetchResponseTopicPartition{ErrorCode: tt.code.Code}, nil)
		if a.retriable != tt.retriable || a.outOfRange != tt.outOfRange || !errors.Is(a.err, tt.code) {
			t.Errorf("%v: asked again %v, out of range %v, %v", tt.code, a.retriable, a.outOfRange, a.err)
		}
	}
}

func TestWhatMayBeReadEndsAtTheLastStableOffset(t *testing.T) {
	decode := func(assign.Partition, int64, *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
		return batch.Fetched{}, nil
	}
	for stable, want := range map[int64]int64{-1: 20, 15: 15} {
		a := new(Item).result(&kmsg.FetchResponseTopicPartition{HighWatermark: 20, LastStableOffset: stable, RecordBatches: []byte{0}}, decode)
		if a.end != want {
			t.Errorf("with %d as the last stable offset the end is %d, want %d", stable, a.end, want)
		}
	}
}

func TestAFetchIsBehindIfAPartitionHasMoreOrMayNotHaveFitted(t *testing.T) {
	of := func(next, end int64, stored int) *Result {
		a := brought(0, next)
		a.end, a.Stored, a.hasBytes = end, stored, true
		return a
	}
	for name, c := range map[string]struct {
		answers []*Result
		behind  bool
	}{
		"all there is":   {[]*Result{of(2, 2, 100), nil, noRecords, of(3, 3, 100)}, false},
		"one has more":   {[]*Result{of(2, 9, 100), of(3, 3, 100)}, true},
		"half the limit": {[]*Result{of(2, 2, 300), of(3, 3, 200), noRecords}, true},
	} {
		if records, behind := Yield(c.answers, 1000); records != 5 || behind != c.behind {
			t.Errorf("%s: %d records, behind: %v", name, records, behind)
		}
	}
}

func TestAnswersFindTheirPartitionsInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for round := range 100 {
		var r Request
		for i := range 9 {
			topic := byte(rnd.IntN(3))
			r.items = append(r.items, Item{Partition: assign.Partition{Topic: string('a' + topic), Num: int32(i)}, id: [16]byte{topic}, Offset: int64(10 + i)})
		}
		slices.SortFunc(r.items, func(a, b Item) int { return a.Partition.Compare(b.Partition) })
		var resp kmsg.FetchResponse
		for _, topic := range fetchTopics(r.items, uint(round), 1) {
			var parts []kmsg.FetchResponseTopicPartition
			for _, p := range topic.Partitions {
				parts = append(parts, kmsg.FetchResponseTopicPartition{Partition: p.Partition, RecordBatches: []byte{byte(p.FetchOffset)}})
			}
			if round%2 == 1 {
				parts = append(parts, kmsg.FetchResponseTopicPartition{Partition: 99}) // not asked for
				rnd.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
			}
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{TopicID: topic.TopicID, Partitions: parts})
		}
		for i, a := range r.fetchResults(&resp, func(_ assign.Partition, _ int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
			return batch.Fetched{Next: int64(rp.RecordBatches[0])}, nil
		}) {
			if a == nil || a.Next != r.items[i].Offset {
				t.Fatalf("round %d: item %d has the answer %+v", round, i, a)
			}
		}
	}
}
