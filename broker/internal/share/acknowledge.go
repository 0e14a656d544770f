// SPDX-License-Identifier: Apache-2.0

package share

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
)

// An Ack acknowledges a range of records. It has either one acknowledgement type for the whole range, or one for each
// record.
type Ack = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// The types of acknowledgements.
const (
	ackGap int8 = iota // the offset has no record
	ackAccept
	ackRelease
	ackReject
	ackRenew // KIP-1222
)

// checkAcks returns an error if acks are malformed. renews is the request's IsRenewAck.
func checkAcks(acks []Ack, renews bool) error {
	most, last := ackReject, int64(-1)
	if renews {
		most = ackRenew
	}
	for _, a := range acks {
		switch n := int64(len(a.AcknowledgeTypes)); {
		case a.FirstOffset <= last || a.FirstOffset > a.LastOffset:
			return fmt.Errorf("offsets %d to %d are out of order: %w", a.FirstOffset, a.LastOffset, kerr.InvalidRequest)
		case n != 1 && n-1 != a.LastOffset-a.FirstOffset:
			return fmt.Errorf("%d types for the offsets %d to %d: %w", n, a.FirstOffset, a.LastOffset, kerr.InvalidRequest)
		case slices.Min(a.AcknowledgeTypes) < ackGap || slices.Max(a.AcknowledgeTypes) > most:
			return fmt.Errorf("types of acknowledgements must lie between 0 and %d: %w", most, kerr.InvalidRequest)
		}
		last = a.LastOffset
	}
	return nil
}

// acknowledge applies either all of acks or none. They must have passed checkAcks. Offsets before the start of the
// window, which is the range of records in flight, are ignored.
func (w *window) acknowledge(now time.Time, member string, acks []Ack, cfg *conf.Share) error {
	for _, a := range acks {
		if err := w.checkLocks(member, a, cfg); err != nil {
			return err
		}
	}
	for _, a := range acks {
		for first, types := a.FirstOffset, a.AcknowledgeTypes; len(types) > 0; {
			kind, n := types[0], 1
			for n < len(types) && types[n] == kind {
				n++
			}
			end := first + int64(n)
			if types = types[n:]; len(types) == 0 {
				end = a.LastOffset + 1
			}
			w.each(first, end, func(r *run) { w.apply(now, r, kind, cfg) })
			first = end
		}
	}
	return nil
}

func (w *window) checkLocks(member string, a Ack, cfg *conf.Share) error {
	switch {
	case a.LastOffset < w.start:
		return nil
	case len(w.runs) == 0:
		return fmt.Errorf("no record is in flight: %w", kerr.InvalidRecordState)
	case a.LastOffset >= w.end():
		return fmt.Errorf("offset %d was not delivered: %w", a.LastOffset, kerr.InvalidRequest)
	case !cfg.Renew && slices.Contains(a.AcknowledgeTypes, ackRenew):
		return fmt.Errorf("share.renew.acknowledge.enable is false: %w", kerr.InvalidRecordState)
	}
	for i := w.index(a.FirstOffset); i < len(w.runs) && w.runs[i].first <= a.LastOffset; i++ {
		if r := &w.runs[i]; !r.heldBy(member) {
			return fmt.Errorf("the member has no lock on offset %d: %w", max(r.first, a.FirstOffset), kerr.InvalidRecordState)
		}
	}
	return nil
}

func (w *window) apply(now time.Time, r *run, kind int8, cfg *conf.Share) {
	switch kind {
	case ackGap:
		w.finish(r)
	case ackAccept:
		w.tally[nAccepted] += r.len()
		w.finish(r)
	case ackRelease:
		w.tally[nReleased] += r.len()
		w.release(r, cfg)
	case ackReject:
		w.tally[nRejected] += r.len()
		w.giveUp(r, rejected, cfg)
	case ackRenew:
		w.tally[nRenewed] += r.len()
		r.until = now.Add(cfg.LockDuration)
	}
}
