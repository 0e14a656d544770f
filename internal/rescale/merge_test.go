// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// oneByOne is a reader of one record at a time.
type oneByOne struct{ unread []plan.Raw }

func (r *oneByOne) Next(context.Context) (records []plan.Raw, _ kafkaio.Position, _ error) {
	if len(r.unread) == 0 {
		return nil, kafkaio.Position{}, io.EOF
	}
	records, r.unread = r.unread[:1], r.unread[1:]
	return records, kafkaio.Position{}, nil
}

func TestRecordsWithoutStampsAreStreamedAndTheOthersSorted(t *testing.T) {
	stamped := func(writer int32, at, timestamp int64) plan.Raw {
		stamp := order.Stamp{Writer: writer, Key: order.Key{Time: at}}
		return plan.Raw{Timestamp: timestamp, Headers: []plan.Header{{Key: order.Header, Value: stamp.Append(nil, timestamp)}}}
	}
	a := &oneByOne{[]plan.Raw{{Timestamp: 1}, {Timestamp: 4}, stamped(0, 30, 5), stamped(1, 10, 7)}}
	b := &oneByOne{[]plan.Raw{{Timestamp: 2}, {Timestamp: 3}, stamped(0, 20, 6)}}
	var got []int64
	err := mergeRepartition(t.Context(), []kafkaio.Reader{a, b}, oldTopic{}, func(_ int32, r *plan.Raw) error {
		if unread := len(a.unread) + len(b.unread); len(got) == 0 && unread != 5 {
			t.Errorf("%d records are unread when the first is routed, want 5", unread)
		}
		got = append(got, r.Timestamp)
		return nil
	})
	if want := []int64{1, 2, 3, 4, 7, 6, 5}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got the timestamps %v, %v; want %v", got, err, want)
	}
}
