// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"sync/atomic"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
)

// eventTimes returns the [plan.Node.EventTimes] of a source.
func eventTimes(n *plan.Node, in Reading, keys, values serdecore.Untyped) func() plan.EventTime {
	return func() plan.EventTime {
		s := &source{
			node: n, keys: keys, values: values, time: in.Time, wanted: in.Wanted, rows: in.Rows,
			hasNullKey: keys.Nullable(), hasNullValue: in.Rows || values.Nullable(), keeps: new(atomic.Bool),
		}
		s.decoded = s.newDecodeBuffers()
		return s.decode
	}
}
