// SPDX-License-Identifier: Apache-2.0

package server

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const aheadAfter = time.Second

// counting returns a lookahead that counts its reads, and looks after aheadAfter.
func counting(reads *atomic.Int32) *lookahead {
	return newLookahead(func() (frame, error) { reads.Add(1); return frame{}, io.EOF }, func() time.Duration { return aheadAfter })
}

func TestOfManyFetchesOnlyOneThatLastsIsReadBeside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		a := counting(&reads)
		defer a.end()
		for i, tenths := range []time.Duration{7, 7, 7, 7, 20} {
			a.allow([]byte{0, byte(kmsg.Fetch)})
			<-time.After(tenths * aheadAfter / 10)
			if ahead := int(reads.Load()) > i; ahead != (tenths == 20) {
				t.Errorf("fetch %d: read beside it: %v", i, ahead)
			}
			_, _ = a.take()
		}
	})
}

func TestTheNextFrameIsReadOnceAndBesideSlowRequestsOnly(t *testing.T) {
	for _, c := range []struct {
		key   kmsg.Key
		takes time.Duration
		ahead int32
	}{
		{kmsg.Produce, aheadAfter / 3, 0},
		{kmsg.Fetch, aheadAfter / 3, 0},
		{kmsg.Produce, aheadAfter, 1},
		{kmsg.Fetch, 3 * aheadAfter, 1},
		{kmsg.JoinGroup, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int32
			a := counting(&reads)
			defer a.end()
			for range 2 {
				a.allow([]byte{0, byte(c.key)})
				<-time.After(c.takes)
				synctest.Wait()
				ahead := reads.Load()
				_, err := a.take()
				<-time.After(aheadAfter) // no read starts between two requests
				synctest.Wait()
				if all := reads.Swap(0); ahead != c.ahead || all != 1 || err == nil {
					t.Errorf("%s of %v: %d reads, %d ahead, error %v; want 1, %d, EOF", c.key.Name(), c.takes, all, ahead, err, c.ahead)
				}
			}
		})
	}
}
