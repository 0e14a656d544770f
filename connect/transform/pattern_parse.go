// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A reading is the state of parsing a time with a date pattern: the fields parsed so far, and the remaining text.
type reading struct {
	rest                       string
	year, month, day, yearDay  int
	hour, minute, second, nano int
	twelveHours, afternoon     bool
	zone                       int // seconds east of UTC
}

// parseTime parses text according to the pattern. Unlike Java's lenient parser, it rejects February 30 and trailing
// text.
func (p pattern) parseTime(text string) (time.Time, error) {
	r := reading{rest: text, year: 1970, month: 1, day: 1}
	for i, e := range p {
		before := r.rest
		var ok bool
		switch {
		case strings.IndexByte("wWF", e.letter) >= 0:
			return time.Time{}, fmt.Errorf("the letter %c of the format can only be written", e.letter)
		case e.isNumber():
			ok = r.number(e, i+1 < len(p) && p[i+1].isNumber())
		default:
			ok = r.name(e)
		}
		if !ok {
			return time.Time{}, fmt.Errorf("it does not fit the format at character %d", len(text)-len(before)+1)
		}
	}
	if r.rest != "" {
		return time.Time{}, fmt.Errorf("the format ends before %.20q", r.rest)
	}
	return r.time()
}

func (r *reading) time() (time.Time, error) {
	if r.twelveHours && r.afternoon {
		r.hour += 12
	}
	t := time.Date(r.year, time.Month(r.month), r.day, r.hour, r.minute, r.second, r.nano, time.UTC)
	exists := t.Day() == r.day
	if r.yearDay > 0 {
		t = t.AddDate(0, 0, r.yearDay-t.YearDay())
	}
	if !exists || t.Year() != r.year {
		return time.Time{}, errors.New("there is no such day")
	}
	return t.Add(-time.Duration(r.zone) * time.Second), nil
}

// digits reads at most width digits, and returns how many there were.
func (r *reading) digits(width int) (n, count int) {
	count = min(width, len(r.rest)-len(strings.TrimLeft(r.rest, "0123456789")))
	n, _ = strconv.Atoi(r.rest[:count])
	r.rest = r.rest[count:]
	return n, count
}

// number parses the numeric element e, normally from all consecutive digits. The flag abuts means that another numeric
// element follows directly, as in yyyyMMdd. Then number reads only as many digits as e has letters.
func (r *reading) number(e element, abuts bool) bool {
	width := 9
	if abuts {
		width = min(e.count, width)
	}
	r.rest = strings.TrimLeft(r.rest, " ")
	n, count := r.digits(width)
	set := func(part *int, to, low, high int) bool {
		*part = to
		return count > 0 && n >= low && n <= high
	}
	switch e.letter {
	case 'y', 'Y':
		if e.count <= 2 && count == 2 { // a two-digit year lies between 80 years ago and 20 years ahead
			first := time.Now().Year() - 80
			n = first + (n-first%100+100)%100
		}
		return set(&r.year, n, 1, 9999)
	case 'M', 'L':
		return set(&r.month, n, 1, 12)
	case 'd':
		return set(&r.day, n, 1, 31)
	case 'D':
		return set(&r.yearDay, n, 1, 366)
	case 'H':
		return set(&r.hour, n, 0, 23)
	case 'k':
		return set(&r.hour, n%24, 1, 24)
	case 'K':
		r.twelveHours = true
		return set(&r.hour, n, 0, 11)
	case 'h':
		r.twelveHours = true
		return set(&r.hour, n%12, 1, 12)
	case 'm':
		return set(&r.minute, n, 0, 59)
	case 's':
		return set(&r.second, n, 0, 59)
	case 'S':
		r.nano = n * unitOf(count)
	}
	return count > 0
}

var (
	months   = strings.Fields("January February March April May June July August September October November December")
	weekdays = strings.Fields("Sunday Monday Tuesday Wednesday Thursday Friday Saturday")
)

func (r *reading) name(e element) bool {
	switch e.letter {
	case 'G':
		return r.take("AD")
	case 'M', 'L':
		r.month = r.oneOf(months) + 1
		return r.month > 0
	case 'E':
		return r.oneOf(weekdays) >= 0
	case 'a':
		r.afternoon = r.take("PM")
		return r.afternoon || r.take("AM")
	case 'z', 'Z', 'X':
		named := r.take("Z") || r.take("UTC") || r.take("GMT") || r.take("Coordinated Universal Time")
		if strings.HasPrefix(r.rest, "+") || strings.HasPrefix(r.rest, "-") {
			return r.offset()
		}
		return named
	}
	return r.take(e.text)
}

// offset reads +01, +0100 or +01:00.
func (r *reading) offset() bool {
	west := r.rest[0] == '-'
	r.rest = r.rest[1:]
	hours, count := r.digits(2)
	r.take(":")
	minutes, _ := r.digits(2)
	if r.zone = hours*3600 + minutes*60; west {
		r.zone = -r.zone
	}
	return count > 0 && hours < 24 && minutes < 60
}

// oneOf reads a name or its first three letters, and returns its index or -1.
func (r *reading) oneOf(names []string) int {
	for i, name := range names {
		if r.take(name) || r.take(name[:3]) {
			return i
		}
	}
	return -1
}

func (r *reading) take(text string) bool {
	ok := len(r.rest) >= len(text) && strings.EqualFold(r.rest[:len(text)], text)
	if ok {
		r.rest = r.rest[len(text):]
	}
	return ok
}
