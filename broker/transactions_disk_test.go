// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// The producer is told the outcome although the marker is missing. Its next transaction must not get a fatal error.
func TestATransactionWaitsForTheMarkerOfTheOneBefore(t *testing.T) {
	for commit, want := range map[bool][]string{true: {"first", "second"}, false: {"second"}} {
		t.Run(fmt.Sprint("commit ", commit), func(t *testing.T) {
			t.Parallel()
			var last atomic.Value // the segment that was written last
			var failures atomic.Int32
			c := dial(t, open(t, transactionsConfig(vfs.Faults(vfs.NewMem(), func(op vfs.Op) error {
				switch {
				case op.Kind != vfs.OpWrite || !strings.HasSuffix(op.Path, ".log"):
				case failures.Load() == 0:
					last.Store(op.Path)
				case op.Path == last.Load():
					failures.Add(-1)
					return syscall.ENOSPC
				}
				return nil
			}))))
			mustCreate(c, "a", 1)
			awaitGroups(c)
			x := newTransactor(c, "tx", 2)
			x.send("a", "first")
			failures.Store(2)
			x.end(commit)
			if failures.Load() == 2 {
				t.Fatal("the marker was written")
			}
			code := kerr.ConcurrentTransactions.Code
			for code == kerr.ConcurrentTransactions.Code {
				code = do[*kmsg.ProduceResponse](c, x.produceRequest("a", "second")).Topics[0].Partitions[0].ErrorCode
			}
			x.expect("Produce", code)
			x.end(true)
			if got, stuck := committedValues(c, "a"); stuck || !slices.Equal(got, want) {
				t.Errorf("committed are %q (stuck: %t), want %q", got, stuck, want)
			}
		})
	}
}
