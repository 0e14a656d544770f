// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"errors"
	"fmt"
	"time"
)

// Days implements window.Days.
func Days(zone *time.Location) Time { return calendar{unit: day, zone: zone}.spec() }

// Weeks implements window.Weeks.
func Weeks(zone *time.Location, first time.Weekday) Time {
	return calendar{unit: week, first: first, zone: zone}.spec()
}

// Months implements window.Months.
func Months(zone *time.Location) Time { return calendar{unit: month, zone: zone}.spec() }

// IsCalendar reports whether the windows are [Days], [Weeks] or [Months].
func (s Time) IsCalendar() bool { return s.calendar.unit != 0 }

// CalendarName names calendar windows, such as "days in Europe/Berlin". It is empty for other windows. It is part of a
// store's format fingerprint.
func (s Time) CalendarName() string {
	switch c := s.calendar; c.unit {
	case day:
		return fmt.Sprintf("days in %s", c.zone)
	case week:
		return fmt.Sprintf("weeks from %s in %s", c.first, c.zone)
	case month:
		return fmt.Sprintf("months in %s", c.zone)
	}
	return ""
}

// The units of a calendar. The value of each is its maximum number of days.
const (
	day   = 1
	week  = 7
	month = 31
)

// A calendar divides time at local midnights. The zero value is no calendar.
type calendar struct {
	unit  int
	first time.Weekday // of a week
	zone  *time.Location
}

func (c calendar) spec() Time {
	size := time.Duration(c.unit) * 24 * time.Hour
	return Time{size: size, advance: size, grace: DefaultGrace, calendar: c}
}

func (c calendar) check() error {
	if c.unit == 0 {
		return nil
	}
	return errors.Join(
		when(c.zone == nil, "the time zone of calendar windows is nil"),
		when(c.zone == time.Local, "the time zone of calendar windows is time.Local, which may differ between instances: name one with time.LoadLocation"),
		when(c.first < time.Sunday || c.first > time.Saturday, "the first day of a week is %d, which is no weekday", c.first),
	)
}

// bounds returns the window that holds timestamp.
func (c calendar) bounds(timestamp int64) (start, end int64) {
	t := time.UnixMilli(timestamp).In(c.zone)
	y, m, d := t.Date()
	months, days := 0, c.unit
	switch c.unit {
	case week:
		d -= int(t.Weekday()-c.first+7) % 7
	case month:
		d, months, days = 1, 1, 0
	}
	date := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	from, to := c.reaches(date), c.reaches(date.AddDate(0, months, days))
	if !t.Before(to) { // the clock was set back over midnight, and the next window has begun
		from, to = to, c.reaches(date.AddDate(0, 2*months, 2*days))
	}
	return max(from.UnixMilli(), 0), to.UnixMilli()
}

// reaches returns the first moment at which the zone's clock shows date or a later time. The clock reading date is
// passed as a UTC time. time.Date would not do: its result is unspecified for a time that is skipped or repeated.
func (c calendar) reaches(date time.Time) time.Time {
	for t := date.Add(-24 * time.Hour).In(c.zone); ; {
		_, offset := t.Zone()
		at := date.Add(-time.Duration(offset) * time.Second)
		_, change := t.ZoneBounds()
		switch {
		case at.Before(t):
			return t
		case change.IsZero() || at.Before(change):
			return at
		case !change.After(t): // ZoneBounds ends a leap year a day early if it computes the changes by a rule
			if change = t.Add(time.Hour); at.Before(change) {
				return at
			}
		}
		t = change
	}
}
