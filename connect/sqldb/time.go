// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/connect/change"
)

// The sink sends dates and times to the database only in unambiguous formats. A database would interpret 04.03.24
// according to its settings, and "today" according to its clock. These patterns match ISO 8601 and the extensions that
// sources write: years BC, zero dates, and MySQL's times beyond 24 hours. Range checks are left to the database.
var (
	isoTime    = regexp.MustCompile(`^-?\d{1,3}:\d\d(?::\d\d(?:\.\d+)?)?` + isoZone + `$`)
	isoDate    = regexp.MustCompile(`^(\d{4,7}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(:\d\d(?:\.\d+)?)? ?` + isoZone + `)?( BC)?$`)
	isoCompact = regexp.MustCompile(`^(\d{4})(0[1-9]|1[0-2])(\d\d)(?:(T\d\d)(\d\d)(\d\d)(.*))?$`)
)

const isoZone = `([Zz]|[+-]\d\d(?:\d\d|(?::\d\d){1,2})?)?`

// toTime returns the argument for a column of dates or times.
func toTime(kind change.Type, text string) (string, error) {
	if text = strings.TrimSpace(text); kind == change.Time {
		return toTimeOfDay(text)
	}
	if strings.TrimPrefix(text, "-") == "infinity" {
		return text, nil
	}
	m := isoDate.FindStringSubmatch(text)
	if m == nil {
		text, m = extended(text)
	}
	if m == nil {
		return "", notISO(text, "2024-03-04 or 2024-03-04T23:30:00Z")
	}
	day, minute, second, zone, era := m[1], m[2], m[3], strings.ToUpper(m[4]), m[5]
	switch {
	case kind == change.Date && strings.Trim(minute+second, "0:.") != "":
		return "", fmt.Errorf("%q would lose its time of day", text)
	case kind == change.Date:
		return day + era, nil
	case kind == change.Instant || zone == "":
		return text, nil
	}
	// The column has no time zone, so convert to UTC. PostgreSQL would ignore the zone, and MariaDB would reject it.
	local := day + "T" + minute + cmp.Or(second, ":00")
	if isUTC(zone) {
		return local + era, nil
	}
	for _, layout := range []string{"-07:00", "-0700", "-07", "-07:00:00"} {
		if t, err := time.Parse("2006-01-02T15:04:05"+layout, local+zone+era); err == nil {
			return t.UTC().Format("2006-01-02T15:04:05.999999999"), nil
		}
	}
	return "", fmt.Errorf("%q can't be converted to UTC", text)
}

// extended adds the separators to a compact date such as 20240304. It returns the new text and its submatches of
// isoDate.
func extended(text string) (string, []string) {
	m := isoCompact.FindStringSubmatch(text)
	if m == nil {
		return text, nil
	}
	if text = m[1] + "-" + m[2] + "-" + m[3]; m[4] != "" {
		text += m[4] + ":" + m[5] + ":" + m[6] + m[7]
	}
	return text, isoDate.FindStringSubmatch(text)
}

func toTimeOfDay(text string) (string, error) {
	m := isoTime.FindStringSubmatch(text)
	switch {
	case m == nil:
		return "", notISO(text, "23:30:00")
	case !isUTC(m[1]):
		return "", fmt.Errorf("%q would lose its zone", text)
	}
	return strings.TrimSuffix(text, m[1]), nil
}

func isUTC(zone string) bool { return strings.Trim(zone, "Zz+-0:") == "" }

// checkTime validates a date or time that is stored without conversion.
func checkTime(text string) error {
	if isoTime.MatchString(text) {
		return nil
	}
	_, err := toTime(change.Instant, text)
	return err
}

func notISO(text, example string) error {
	return fmt.Errorf("%.100q is not a date or time in ISO 8601, such as %s: convert it with a mapping or TimestampConverter", text, example)
}
