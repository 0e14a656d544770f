// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/serde"
)

func TestAStoreKeepsALocalTimeOfJSONWhoseOffsetIsZero(t *testing.T) {
	london, err := time.LoadLocation("Europe/London")
	if err != nil {
		t.Fatal(err)
	}
	defer func(was *time.Location) { time.Local = was }(time.Local)
	time.Local = london
	s, winter := serdeconv.Lossless(serde.JSON[[]time.Time]()), time.Date(2027, 1, 5, 12, 0, 0, 0, time.Local)
	b, err := s.Encode([]time.Time{winter})
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.Decode(b)
	if want := winter.AddDate(0, 6, 0); err != nil || !got[0].AddDate(0, 6, 0).Equal(want) {
		t.Errorf("got %v, %v; want a time that is %v six months later", got, err, want)
	}
}
