// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"runtime"
	"testing"
	"time"
)

func TestEachAlarmEndsSoThatTheMonitorIsWokenAgain(t *testing.T) {
	giveUp := time.Now().Add(time.Minute)
	for range 3 {
		for alertMonitor(); alarmSet.Load(); runtime.Gosched() {
			if time.Now().After(giveUp) {
				t.Fatal("the alarm stays set")
			}
		}
	}
}
