// SPDX-License-Identifier: Apache-2.0

package application

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHoldsTakeAThirdOfTheTimeAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit holdLimit
		release, err := limit.admit()
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second)
		if _, err := limit.admit(); err == nil {
			t.Error("a second hold has begun during the first")
		}
		release()
		<-time.After(19 * time.Second)
		if _, err := limit.admit(); err == nil {
			t.Error("a hold has begun 19 s after one of 10 s")
		}
		<-time.After(time.Second)
		if _, err := limit.admit(); err != nil {
			t.Errorf("20 s after a hold of 10 s: %v", err)
		}
	})
}
