// SPDX-License-Identifier: Apache-2.0

package share

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/broker/internal/machine"
)

// snapshotVersion is the version number that begins the key and the value of Kafka's ShareSnapshot record. A snapshot
// holds the delivery state of one group in one partition. The broker writes no other type of record to
// __share_group_state.
const snapshotVersion = 0

// The states of records in a snapshot.
const (
	storedAvailable    = 0
	storedAcknowledged = 2
	storedArchiving    = 3
	storedArchived     = 4
)

func (k key) bytes() []byte {
	b := kbin.AppendInt16(make([]byte, 0, 24+len(k.group)), snapshotVersion)
	return kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString(b, k.group), k.Topic), k.Index)
}

func parseKey(b []byte) (key, error) {
	r := kbin.Reader{Src: b}
	if version := r.Int16(); version != snapshotVersion {
		return key{}, fmt.Errorf("key of version %d: %w", version, machine.ErrPassedOver)
	}
	return key{r.String(), Partition{r.Uuid(), r.Int32()}}, r.Complete()
}

// stored returns the ranges of in-flight records to persist. It drops the locks, and omits records that are still on
// their first delivery.
func (w *window) stored() (runs []run) {
	for _, r := range w.runs {
		r.status = status{state: r.state, deliveries: r.deliveries}
		if r.state == acquired {
			r.state, r.deliveries = available, r.deliveries-1
		}
		switch n := len(runs); {
		case r.status == status{}:
		case n > 0 && runs[n-1].end == r.first && runs[n-1].status == r.status:
			runs[n-1].end = r.end
		default:
			runs = append(runs, r)
		}
	}
	return runs
}

// snapshot encodes the state of q as the value of a ShareSnapshot record.
func (q *queue) snapshot(nowMs int64) []byte {
	runs := q.stored()
	b := kbin.AppendInt16(make([]byte, 0, 48+20*len(runs)), snapshotVersion)
	b = kbin.AppendInt64(b, 0) // SnapshotEpoch and StateEpoch, unused without ShareUpdate records or other writers
	b = kbin.AppendInt32(b, q.leaderEpoch)
	b = kbin.AppendInt64(b, q.start)
	b = kbin.AppendInt64(kbin.AppendInt64(b, nowMs), nowMs)
	b = kbin.AppendCompactArrayLen(b, len(runs))
	states := [...]int8{available: storedAvailable, done: storedAcknowledged, rejected: storedArchiving, exhausted: storedArchiving}
	for _, r := range runs {
		b = kbin.AppendInt64(kbin.AppendInt64(b, r.first), r.end-1)
		b = append(kbin.AppendInt16(kbin.AppendInt8(b, states[r.state]), r.deliveries), 0)
	}
	b = append(b, 1, 0, 4) // one tagged field: DeliveryCompleteCount and its length
	return kbin.AppendInt32(b, int32(min(q.count(done), math.MaxInt32)))
}

// parseSnapshot is the inverse of snapshot. All records that wait for a dead letter are read as rejected.
func parseSnapshot(value []byte) (*queue, error) {
	r := kbin.Reader{Src: value}
	if version := r.Int16(); version != snapshotVersion {
		return nil, fmt.Errorf("value of version %d: %w", version, machine.ErrPassedOver)
	}
	q := new(queue)
	_, q.leaderEpoch, q.start, _, _ = r.Int64(), r.Int32(), max(r.Int64(), unset), r.Int64(), r.Int64()
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		first, end, stored, deliveries := r.Int64(), r.Int64()+1, r.Int8(), r.Int16()
		for tags := r.Uvarint(); tags > 0 && r.Ok(); tags-- {
			r.Uvarint()
			r.Span(int(int32(r.Uvarint())))
		}
		i := slices.Index([]int8{storedAvailable, storedAcknowledged, storedArchived, storedArchiving}, stored)
		if i < 0 || q.start == unset || first < q.end() || end <= first || deliveries < 0 {
			return nil, fmt.Errorf("offsets %d to %d in state %d, after offset %d", first, end-1, stored, q.end())
		}
		q.extend(first)
		q.runs = append(q.runs, run{first, end, status{state: []state{available, done, done, rejected}[i], deliveries: deliveries}})
	}
	return q, r.Complete()
}

// restore estimates the fields that a snapshot lacks.
func (w *window) restore(deliveryLimit int16) {
	for i := range w.runs {
		switch r := &w.runs[i]; {
		case r.state == rejected && r.deliveries >= deliveryLimit:
			r.state = exhausted
		case r.state == available && r.deliveries > 0:
			r.cohortSize = r.len()
		}
	}
}
