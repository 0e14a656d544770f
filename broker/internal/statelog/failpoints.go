// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/internal/debug/failpoint"
)

// hitFailpoints triggers the failpoints that follow the write of recs to an internal topic.
func hitFailpoints(topic string, recs []machine.Record) {
	if !failpoint.Enabled {
		return
	}
	for i := range recs {
		switch r := &recs[i]; {
		case topic == TransactionsTopic && r.Value != nil:
			hitStateFailpoint(r.Value)
		case r.Transaction != nil && r.Transaction.End == nil:
			failpoint.Hit(failpoint.TxnOffsets)
		}
	}
}

// hitStateFailpoint triggers the failpoint for the transaction state in a record's value.
func hitStateFailpoint(value []byte) {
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
	default: // no transaction has begun
	}
}
