// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// heldMember makes one commit for each signal, unless its context ends first.
type heldMember struct {
	kafkaio.Member
	proceed   chan struct{}
	committed map[kafkaio.Partition]kafkaio.Position
}

func (m *heldMember) Commit(ctx context.Context, offsets map[kafkaio.Partition]kafkaio.Position) error {
	select {
	case <-m.proceed:
		maps.Copy(m.committed, offsets)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Another instance may have the task by then, and have committed later offsets.
func TestASharedCommitLeavesOutATaskThatHasEnded(t *testing.T) {
	for _, ended := range []int32{1, 2, 3} { // the first of them sends the shared commit
		synctest.Test(t, func(t *testing.T) {
			f, m := newFirstCommits(), &heldMember{proceed: make(chan struct{}), committed: map[kafkaio.Partition]kafkaio.Position{}}
			ends, end := context.WithCancel(t.Context())
			var errs [4]error
			var tasks sync.WaitGroup
			for num := range int32(len(errs)) {
				ctx := t.Context()
				if num == ended {
					ctx = ends
				}
				tasks.Go(func() { errs[num] = f.commit(ctx, m, map[kafkaio.Partition]kafkaio.Position{{Num: num}: {}}) })
				synctest.Wait()
			}
			m.proceed <- struct{}{} // that of task 0 alone
			synctest.Wait()
			end()
			synctest.Wait()
			close(m.proceed)
			tasks.Wait()
			for num, err := range errs {
				_, committed := m.committed[kafkaio.Partition{Num: int32(num)}]
				if want := int32(num) != ended; committed != want || errors.Is(err, context.Canceled) == want {
					t.Errorf("task %d has ended; task %d is committed: %v, with the error %v", ended, num, committed, err)
				}
			}
		})
	}
}
