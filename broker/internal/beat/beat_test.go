// SPDX-License-Identifier: Apache-2.0

package beat

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestChoresThatBeginApartFallDueTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 2 { // before the start of the process, and after it
			<-time.After(Until(2 * Period))
			due := time.Now().Add(Period)
			for ; time.Now().Before(due); <-time.After(Period / 7) {
				if got, twice, want := Until(Period), Until(2*Period), time.Until(due); got != want || twice != want+Period {
					t.Errorf("due in %v, and in %v with twice the period; want %v, and a period more", got, twice, want)
				}
			}
			<-time.After(time.Until(start))
		}
	})
}
