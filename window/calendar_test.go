// SPDX-License-Identifier: Apache-2.0

package window_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func TestCalendarWindowsFollowChangesOfTheClock(t *testing.T) {
	days := func(name string) window.TimeSpec { return window.Days(zone(t, name)) }
	berlin := zone(t, "Europe/Berlin")
	for _, c := range []struct {
		name  string
		spec  window.TimeSpec
		start string
		hours float64
	}{
		{"spring", days("Europe/Berlin"), "2024-03-31T00:00:00+01:00", 23},
		{"autumn", days("Europe/Berlin"), "2024-10-27T00:00:00+02:00", 25},
		{"half an hour", days("Australia/Lord_Howe"), "2024-04-07T00:00:00+11:00", 24.5},
		{"midnight is skipped", days("America/Sao_Paulo"), "2018-11-04T01:00:00-02:00", 23},
		{"back at midnight", days("America/Sao_Paulo"), "2018-02-17T00:00:00-02:00", 25},
		{"midnight twice", days("America/Havana"), "2023-11-05T00:00:00-04:00", 25},
		{"midnight twice in the east", days("Asia/Amman"), "2021-10-29T00:00:00+03:00", 25},
		{"back into yesterday", days("America/St_Johns"), "2006-10-29T00:00:00-02:30", 25},
		{"before a skipped day", days("Pacific/Apia"), "2011-12-29T00:00:00-10:00", 24},
		{"the end of a leap year", days("Europe/Berlin"), "2040-12-31T00:00:00+01:00", 24},
		{"the epoch", days("Europe/Berlin"), "1970-01-01T00:00:00Z", 23},
		{"from Monday", window.Weeks(berlin, time.Monday), "2024-03-25T00:00:00+01:00", 167},
		{"from Sunday", window.Weeks(berlin, time.Sunday), "2024-12-29T00:00:00+01:00", 168},
		{"six days", window.Weeks(zone(t, "Pacific/Apia"), time.Friday), "2011-12-31T00:00:00+14:00", 144},
		{"February", window.Months(time.UTC), "2024-02-01T00:00:00Z", 29 * 24},
		{"October", window.Months(berlin), "2024-10-01T00:00:00+02:00", 31*24 + 1},
	} {
		from, err := time.Parse(time.RFC3339, c.start)
		if err != nil {
			t.Fatal(err)
		}
		start, end := from.UnixMilli(), from.UnixMilli()+int64(c.hours*3600_000)
		for at := start; at <= end; at += 1800_000 {
			if s, e := c.spec.Bounds(min(at, end-1)); s != start || e != end {
				t.Fatalf("%s: Bounds(%d) = %d, %d, want %d, %d", c.name, at, s, e, start, end)
			}
		}
	}
}

func FuzzCalendarWindowsFollowEachOtherAndSurviveAsKeys(f *testing.F) {
	var specs []window.TimeSpec
	for _, name := range []string{"America/St_Johns", "Pacific/Apia", "America/Santiago", "Antarctica/Casey"} {
		z := zone(f, name)
		specs = append(specs, window.Days(z), window.Weeks(z, time.Sunday), window.Months(z))
	}
	for _, at := range []uint64{0, 1162090800_000, 1325239200_000, 1<<62 - 1} {
		f.Add(at)
	}
	f.Fuzz(func(t *testing.T, n uint64) {
		at := int64(n % (1 << 62))
		for _, spec := range specs {
			start, end := spec.Bounds(at)
			if next, _ := spec.Bounds(end); at < start || at >= end || next != end {
				t.Fatalf("%s: Bounds(%d) = %d, %d, and the next window starts at %d", windowspec.Time(spec).CalendarName(), at, start, end, next)
			}
			keys, want := window.Keys(serde.String, spec), window.Key[string]{Key: "k", Start: start, End: end}
			b, _ := keys.Encode(want)
			if got, err := keys.Decode(b); got != want || err != nil {
				t.Fatalf("%s: Decode = %v, %v, want %v", keys.Name, got, err, want)
			}
		}
	})
}

func TestWrongCalendarsAreRefused(t *testing.T) {
	for want, spec := range map[string]window.TimeSpec{
		"is nil":       window.Days(nil),
		"time.Local":   window.Months(time.Local),
		"no weekday":   window.Weeks(time.UTC, 7),
		"grace period": window.Days(time.UTC).Grace(-time.Second),
	} {
		if err := window.Keys(serde.String, spec).Err; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
