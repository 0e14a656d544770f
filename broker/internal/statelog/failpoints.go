// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/internal/debug/failpoint"
)

// hitWritten hits the places that records stand for, which were just written to an internal topic.
func hitWritten(topic string, recs []machine.Record) {
	if !failpoint.Enabled {
		return
	}
	for i := range recs {
		switch r := &recs[i]; {
		case topic == TransactionsTopic && r.Value != nil:
			hitState(r.Value)
		case r.Transaction != nil && r.Transaction.End == nil:
			failpoint.Hit(failpoint.TxnOffsets)
		}
	}
}

// hitState hits the place of the state that a transactional id has by its record.
func hitState(value []byte) {
	v := kmsg.NewTxnMetadataValue()
	if v.ReadFrom(value) != nil {
		return
	}
	switch v.State {
	case kmsg.TransactionStateOngoing:
		failpoint.Hit(failpoint.TxnOpened)
	case kmsg.TransactionStatePrepareCommit, kmsg.TransactionStatePrepareAbort:
		failpoint.Hit(failpoint.TxnPrepared)
	case kmsg.TransactionStateCompleteCommit, kmsg.TransactionStateCompleteAbort:
		failpoint.Hit(failpoint.TxnCompleted)
	default: // it has begun none
	}
}
