// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
)

func TestLeadersAreAskedForAgain(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, tt := range map[string]struct {
		answer *fetchstate.TopicLeaders
		want   bool
	}{
		"after a minute": {&fetchstate.TopicLeaders{Asked: now.Add(-time.Minute)}, true},
		"not before":     {&fetchstate.TopicLeaders{Asked: now.Add(-time.Minute + 1)}, false},
		"of a topic that has gone from the answers while a batch was sent": {nil, true},
	} {
		if got := outdated(tt.answer, now); got != tt.want {
			t.Errorf("%s: %t, want %t", name, got, tt.want)
		}
	}
}
