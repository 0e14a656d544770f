// SPDX-License-Identifier: Apache-2.0

package window

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// Days defines windows from midnight to midnight in a time zone. When daylight saving time starts or ends, a day is
// shorter or longer than 24 hours. A day starts at the first instant that has its date: at the clock change if midnight
// is skipped, and at the first midnight if it occurs twice.
//
// All instances must use the same zone, so it must not be time.Local.
func Days(zone *time.Location) TimeSpec { return TimeSpec(windowspec.Days(zone)) }

// Weeks defines windows of seven [Days] that start on the given weekday.
func Weeks(zone *time.Location, first time.Weekday) TimeSpec {
	return TimeSpec(windowspec.Weeks(zone, first))
}

// Months defines windows of the [Days] of one calendar month.
func Months(zone *time.Location) TimeSpec { return TimeSpec(windowspec.Months(zone)) }
