// SPDX-License-Identifier: Apache-2.0

package standby

import (
	"testing"
	"time"
)

func TestATaskWasAliveWhenThePollBeforeItsLastRecordsAsked(t *testing.T) {
	l := liveness{alive: time.Unix(10, 0)}
	for _, poll := range []struct{ asked, records, alive int64 }{
		{11, 500, 10}, // the first records may be of any age
		{12, 500, 10},
		{13, 501, 12},
		{14, 501, 12},
		{60, 501, 12},
		{61, 502, 60},
	} {
		if l.note(time.Unix(poll.asked, 0), poll.records); l.alive.Unix() != poll.alive {
			t.Errorf("after %+v it was alive at %d", poll, l.alive.Unix())
		}
	}
}
