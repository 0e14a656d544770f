// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/serde"
)

type lap struct {
	Points uint8
	At     time.Time
}

func lapPoints(l lap) uint8 { return l.Points }

var tokyoLap = lap{7, time.Unix(1_800_000_000, 0).In(time.FixedZone("JST", 9*3600))}

func TestARankingKeepsTheZonesOfTimes(t *testing.T) {
	laps := []lap{tokyoLap, {3, tokyoLap.At.UTC()}}
	for _, r := range []agg.Ranking[lap]{fold(agg.Top(2, lapPoints), laps...), fold(agg.TopRows(2, lapPoints), laps...)} {
		for _, got := range [][]lap{r.Values(), stored(t, r).Values()} {
			if fmt.Sprint(got) != fmt.Sprint(laps) {
				t.Errorf("got %v, want %v", got, laps)
			}
		}
	}
}

func TestARowThatWasRankedWithoutItsZoneIsRemoved(t *testing.T) {
	plain, err := serde.For[lap]()
	if err != nil {
		t.Fatal(err)
	}
	key, err := plain.Append(binary.BigEndian.AppendUint64(nil, ^uint64(tokyoLap.Points)), tokyoLap)
	if err != nil {
		t.Fatal(err)
	}
	var r agg.Ranking[lap]
	if err := r.UnmarshalBinary(append([]byte{1, 2, 1, byte(len(key))}, key...)); err != nil { // format, n, count, length
		t.Fatal(err)
	}
	top := agg.TopRows(2, lapPoints)
	if r = top.Subtract(r, lap{7, tokyoLap.At.Add(1)}); len(r.Values()) != 1 {
		t.Fatalf("after the removal of another row it has %v", r.Values())
	}
	if r = top.Subtract(r, tokyoLap); len(r.Values()) != 0 {
		t.Errorf("after its removal it has %v", r.Values())
	}
}
