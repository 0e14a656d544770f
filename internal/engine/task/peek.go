// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"math"

	"github.com/millrace/millrace/internal/plan"
)

// To choose between inputs, a task needs the time of each input's next record. That is usually the record's Kafka
// timestamp. If the application extracts the time from the key or value, the record is decoded ahead of its turn.

// peek returns the time by which an input's next record is merged, and stores it in in.at.
func (rp *recordPath) peek(in *input) (_ int64, ok bool, err error) {
	if in.at, ok, err = rp.timeOfHead(in); ok && !in.order.First && in.jumps(in.at) {
		if in.checkedTo != in.buf[in.done].Offset+1 && in.lacksNeighbor() {
			in.carry()
			return 0, false, nil
		}
		in.at = in.checkOutlier(in.at, rp.wall.trusted)
	}
	if ok && in.endsByTime() {
		in.cutByTime(rp.wall.trusted)
		return 0, false, nil
	}
	return in.at, ok, err
}

// timeOfHead returns the time of an input's next record. If the time must be extracted from the decoded record, records
// that fail to decode are handled by the error policy and skipped.
func (rp *recordPath) timeOfHead(in *input) (int64, bool, error) {
	for len(in.buf) > 0 {
		if in.endsByOffset() {
			in.cut()
			break
		}
		if in.order.First {
			return math.MinInt64, true, nil
		}
		if !in.extracts {
			return in.buf[in.done].Timestamp, true, nil
		}
		if in.decoded {
			return in.head, true, nil
		}
		ok, err := rp.extract(in)
		if err != nil {
			if rp.trace != nil {
				rp.beginTrace(in)(err)
			}
			return 0, false, err
		}
		if !ok {
			rp.src = 1 // the first source has already handled the record
			if err := rp.drain(in, in.done+1); err != nil && !errors.Is(err, errDue) {
				return 0, false, err
			}
		}
	}
	return 0, false, nil
}

// extract decodes an input's next record to get its time. It returns false if the record was dropped.
func (rp *recordPath) extract(in *input) (ok bool, err error) {
	rp.scope.current = in.current(&in.buf[in.done])
	s := &in.sources[0]
	rp.scope.at.Resume(int32(s.node.ID))
	defer func() {
		if v := recover(); v != nil {
			ok, err = false, rp.policy.panicked(v)
		}
	}()
	if in.head, err = s.in.Decode(rp.scope.current.Raw, in.partitionTime()); err != nil {
		_, err = rp.policy.failed(s.node, plan.Decoding, 0, err)
		return false, err
	}
	in.decoded = true
	return true, nil
}
