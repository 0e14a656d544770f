// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
)

// An owner commits an input when it is told to, and counts the waits that it knows of.
type owner struct {
	name      string
	waits     *commitWaits
	mu        sync.Mutex
	committed int64
	changed   chan struct{}
	asked     int
	silent    bool // about how far it has committed, as an older version
}

func newOwner() *owner {
	return &owner{waits: &commitWaits{open: map[ownedInput][]*commitWait{}}, changed: make(chan struct{})}
}

func (o *owner) commit(offset int64) {
	o.mu.Lock()
	close(o.changed)
	o.committed, o.changed = offset, make(chan struct{})
	o.mu.Unlock()
	synctest.Wait()
}

func (o *owner) answer(ctx context.Context, offset int64) (int64, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.asked++; o.committed < offset && ctx.Err() == nil; o.mu.Lock() {
		changed := o.changed
		o.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	switch {
	case ctx.Err() != nil:
		return offset + 1000, fmt.Errorf("lacks %d: %w", offset, ctx.Err())
	case o.silent:
		return 0, nil
	}
	return o.committed, nil
}

// await begins a caller's wait, and returns when that is blocked or over.
func (o *owner) await(ctx context.Context, offset int64) <-chan error {
	done := make(chan error, 1)
	go func() {
		done <- o.waits.await(ctx, ownedInput{owner: o.name}, offset, func() (int64, error) { return o.answer(ctx, offset) })
	}()
	synctest.Wait()
	return done
}

func TestCallersShareAWaitAndEndWithTheCommitOfTheirOffset(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o := newOwner()
			o.silent = silent
			var all []<-chan error
			for offset := range int64(100) {
				all = append(all, o.await(t.Context(), offset+1))
			}
			if o.asked != 1 {
				t.Errorf("the owner knows of %d waits", o.asked)
			}
			for _, committed := range []int{99, 100} {
				o.commit(int64(committed))
				for i, done := range all {
					if over := len(done) > 0; over != (i < committed) {
						t.Fatalf("with %d committed, the wait for %d is over: %v", committed, i+1, over)
					}
				}
			}
			if !silent && o.asked != 2 || len(o.waits.open) != 0 {
				t.Errorf("the owner was asked %d times, and %d inputs are waited for", o.asked, len(o.waits.open))
			}
		})
	}
}

func TestAWaitThatNeverEndsHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		former, o := newOwner(), newOwner()
		former.name, former.waits = "former", o.waits
		former.await(t.Context(), 1)
		o.await(t.Context(), 1<<40)
		done := o.await(t.Context(), 5)
		if o.commit(5); len(done) == 0 {
			t.Error("the wait goes on")
		}
	})
}

func TestACallerThatGivesUpEndsOnlyItsOwnWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOwner()
		first, cancelFirst := context.WithCancel(t.Context())
		second, cancelSecond := context.WithCancel(t.Context())
		leader, follower, last := o.await(first, 1), o.await(second, 2), o.await(t.Context(), 3)
		cancelSecond()
		if err := <-follower; !errors.Is(err, context.Canceled) || err.Error() != "lacks 2: context canceled" {
			t.Errorf("the follower ends with %v", err)
		}
		cancelFirst()
		if synctest.Wait(); !errors.Is(<-leader, context.Canceled) || len(last) > 0 {
			t.Fatal("the leader goes on, or its end has ended another wait")
		}
		if o.commit(3); <-last != nil {
			t.Error("the last wait has failed")
		}
	})
}
