// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
)

// A keeper is a broker's side of one session. It has no records.
type keeper struct {
	id, epoch int32
	full      bool // it has no room for a new session
	parts     map[keptKey]kmsg.FetchRequestTopicPartition
	named     int // by the last request
}

type keptKey struct {
	topic [16]byte
	num   int32
}

func (k *keeper) answer(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	switch {
	case req.SessionEpoch <= 0:
		k.id, k.parts = k.id+1, map[keptKey]kmsg.FetchRequestTopicPartition{}
	case req.SessionID != k.id:
		return &kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}
	case req.SessionEpoch != k.epoch+1:
		return &kmsg.FetchResponse{ErrorCode: kerr.InvalidFetchSessionEpoch.Code}
	}
	resp := &kmsg.FetchResponse{SessionID: k.id}
	if k.epoch, k.named = req.SessionEpoch, 0; k.epoch < 0 || k.epoch == 0 && k.full {
		resp.SessionID = 0
	}
	for _, t := range req.Topics {
		told := kmsg.FetchResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			k.parts[keptKey{t.TopicID, p.Partition}] = p
			k.named++
			told.Partitions = append(told.Partitions, kmsg.FetchResponseTopicPartition{Partition: p.Partition})
		}
		resp.Topics = append(resp.Topics, told)
	}
	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			delete(k.parts, keptKey{t.TopicID, p})
		}
	}
	return resp
}

// manyItems returns n items, ten of a topic.
func manyItems(n byte) (items []Item) {
	for i := range n {
		items = append(items, Item{Partition: assign.Partition{Topic: string('a' + i/10), Num: int32(i % 10)}, id: [16]byte{i / 10}})
	}
	return items
}

func TestTheBrokerKnowsWhatEachFetchOfASessionAsksFor(t *testing.T) {
	var s Session
	var k keeper
	rnd, all, limit, evicted := rand.New(rand.NewPCG(1, 2)), manyItems(20), int32(1<<20), false
	for step := range uint(5000) {
		switch it := &all[rnd.IntN(len(all))]; rnd.IntN(12) {
		case 0:
			it.leaderEpoch++
		case 1:
			it.id[1]++
		case 2:
			k.id, k.full, evicted = k.id+1, rnd.IntN(4) == 0, true
		case 3, 4, 5:
			limit += limit / 100 * (rnd.Int32N(31) - 15)
		default:
			it.Offset = rnd.Int64N(100)
		}
		r := &Request{turn: step, items: slices.DeleteFunc(slices.Clone(all), func(Item) bool { return rnd.IntN(8) == 0 })}
		req := s.Request(r, limit)
		if lost := rnd.IntN(30); lost < 2 {
			if lost == 1 { // only the answer
				k.answer(req)
			}
			continue
		}
		answers, err := s.Results(r, k.answer(req), nil)
		if evicted && errors.Is(err, ErrSessionLost) {
			answers, err = s.Results(r, k.answer(s.Request(r, limit)), nil)
		}
		if evicted = false; err != nil || slices.Contains(answers, nil) || len(k.parts) != len(r.items) {
			t.Fatalf("step %d: %v; the broker has %d of %d partitions, answers %v", step, err, len(k.parts), len(r.items), answers)
		}
		for _, it := range r.items {
			p := k.parts[keptKey{it.id, it.Partition.Num}]
			if off := p.PartitionMaxBytes - limit; p.FetchOffset != it.Offset || p.CurrentLeaderEpoch != it.leaderEpoch || max(off, -off) > limit/4 {
				t.Fatalf("step %d: the broker has %+v for %+v with %d bytes", step, p, it, limit)
			}
		}
	}
}

func TestAFetchInASessionNamesOnlyWhatHasChanged(t *testing.T) {
	for name, tt := range map[string]struct {
		s     Session
		k     keeper
		parts byte
		code  int16 // of a partition in the first answer
		want  int
	}{
		"many":     {parts: 16, want: 1},
		"few":      {parts: 15, want: 15},
		"disabled": {parts: 30, want: 30, s: Session{Disabled: true}},
		"no room":  {parts: 30, want: 30, k: keeper{full: true}},
		"an error": {parts: 30, want: 30, code: kerr.NotLeaderForPartition.Code},
	} {
		for offset := range int64(2) {
			r := &Request{items: manyItems(tt.parts)}
			r.items[3].Offset = offset
			resp := tt.k.answer(tt.s.Request(r, 1000))
			resp.Topics[0].Partitions[0].ErrorCode = tt.code
			if _, err := tt.s.Results(r, resp, nil); err != nil {
				t.Fatal(err)
			}
		}
		if tt.k.named != tt.want {
			t.Errorf("%s: the second fetch names %d partitions, want %d", name, tt.k.named, tt.want)
		}
	}
}

func TestPartitionsOfAllTopicsComeFirstInTurn(t *testing.T) {
	items := manyItems(25)
	for turn, it := range items {
		topics := fetchTopics(items, uint(turn), 1)
		if got := (assign.Partition{Topic: topics[0].Topic, Num: topics[0].Partitions[0].Partition}); got != it.Partition || len(topics) != 3 {
			t.Errorf("turn %d: %d topics, beginning with %v", turn, len(topics), got)
		}
	}
}

func TestAPartitionIsAskedForAWholeBatchOfItsTopic(t *testing.T) {
	const share, most = 20_000, 1 << 20
	s, session := flowing(0, 7, -1, cursorA, cursorB), new(Session)
	decode := func(_ assign.Partition, offset int64, _ *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
		return brought(offset, offset+1).Fetched, nil
	}
	for _, tt := range []struct{ batch, want int32 }{{300_000, 512 << 10}, {0, 512 << 10}, {5_000_000, most}, {1 << 14, share}, {100, share}} {
		r := s.Next(first)
		answers := []*Result{noRecords, noRecords}
		if tt.batch > 0 {
			head := binary.BigEndian.AppendUint32(make([]byte, 8), uint32(tt.batch-12))
			answers[0] = r.items[0].result(&kmsg.FetchResponseTopicPartition{RecordBatches: head}, decode)
		}
		s.Done(&r, answers)
		taken(t, s)
		r = s.Next(first)
		r.Bound(share, most)
		for _, p := range session.Request(&r, share).Topics[0].Partitions {
			if p.PartitionMaxBytes != tt.want {
				t.Errorf("after a batch of %d bytes, partition %d is asked for %d, want %d", tt.batch, p.Partition, p.PartitionMaxBytes, tt.want)
			}
		}
		s.Done(&r, []*Result{noRecords, noRecords})
	}
}

func TestASessionIsToldOfLargerBatches(t *testing.T) {
	known, items := manyItems(20), manyItems(20)
	items[3].batchBytes = 1 << 20
	if changed, _, _ := differences(known, items); len(changed) != 1 || changed[0].Partition != items[3].Partition {
		t.Errorf("%v have changed", changed)
	}
}
