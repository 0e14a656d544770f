// SPDX-License-Identifier: Apache-2.0

package member

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Apache Kafka answers EndTxn before it writes the markers. If the next transaction has offsets only, they come too early.
func TestOffsetsWaitForTheTransactionBefore(t *testing.T) {
	if got := Judge(kerr.ConcurrentTransactions); got != Again {
		t.Errorf("Judge(CONCURRENT_TRANSACTIONS) = %v, want Again", got)
	}
}
