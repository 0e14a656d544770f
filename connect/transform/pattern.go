// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A pattern is a parsed date pattern of Java's SimpleDateFormat. It uses UTC, and US names and week numbering.
//
// It differs from Java in one respect: SSSS and longer runs of S stand for a fraction of a second. Java reads these
// digits as a number of milliseconds, so that ".123456" adds two minutes.
type pattern []element

// An element is one part of a pattern: either a pattern letter that is repeated count times, or a literal text.
type element struct {
	letter byte
	count  int
	text   string
}

const patternLetters = "GyYMLwWDdFEuaHkKhmsSzZX"

func parsePattern(text string) (p pattern, _ error) {
	for quoted := false; text != "" || quoted; {
		if text == "" {
			return nil, errors.New("a quote is not closed")
		}
		n := 1
		switch c := text[0]; {
		case strings.HasPrefix(text, "''"):
			p, n = append(p, element{text: "'"}), 2
		case c == '\'':
			quoted = !quoted
		case quoted || c|0x20 < 'a' || c|0x20 > 'z':
			p = append(p, element{text: text[:1]})
		case strings.IndexByte(patternLetters, c) < 0:
			return nil, fmt.Errorf("the letter %c means nothing: put text in single quotes, as in yyyy-MM-dd'T'HH", c)
		default:
			n = len(text) - len(strings.TrimLeft(text, text[:1]))
			if c == 'X' && n > 3 {
				return nil, errors.New("a zone has one to three X")
			}
			p = append(p, element{letter: c, count: n})
		}
		text = text[n:]
	}
	return p, nil
}

func (e element) isNumber() bool {
	return e.letter != 0 && strings.IndexByte("GEazZX", e.letter) < 0 && (e.count < 3 || e.letter != 'M' && e.letter != 'L')
}

func (p pattern) appendTime(dst []byte, t time.Time) []byte {
	t = t.UTC()
	for _, e := range p {
		if !e.isNumber() {
			dst = append(dst, e.name(t)...)
			continue
		}
		digits := strconv.Itoa(e.number(t))
		for range e.count - len(digits) {
			dst = append(dst, '0')
		}
		dst = append(dst, digits...)
	}
	return dst
}

func (e element) name(t time.Time) string {
	choose := func(short, long string) string {
		if e.count < 4 {
			return short
		}
		return long
	}
	switch e.letter {
	case 'G':
		return "AD"
	case 'M', 'L':
		return t.Format(choose("Jan", "January"))
	case 'E':
		return t.Format(choose("Mon", "Monday"))
	case 'a':
		return t.Format("PM")
	case 'z':
		return choose("UTC", "Coordinated Universal Time")
	case 'Z':
		return "+0000"
	case 'X':
		return "Z"
	}
	return e.text
}

func (e element) number(t time.Time) int {
	// A week begins on Sunday, and belongs to the year of its Saturday.
	saturday := func() time.Time { return t.AddDate(0, 0, int(time.Saturday-t.Weekday())) }
	switch e.letter {
	case 'y', 'Y':
		if e.letter == 'Y' {
			t = saturday()
		}
		if e.count == 2 {
			return t.Year() % 100
		}
		return t.Year()
	case 'M', 'L':
		return int(t.Month())
	case 'w':
		return (saturday().YearDay() + 6) / 7
	case 'W':
		return (t.Day() + int(time.Saturday-t.Weekday()) + 6) / 7
	case 'D':
		return t.YearDay()
	case 'd':
		return t.Day()
	case 'F':
		return (t.Day() + 6) / 7
	case 'u':
		return (int(t.Weekday())+6)%7 + 1
	case 'H':
		return t.Hour()
	case 'k':
		return (t.Hour()+23)%24 + 1
	case 'K':
		return t.Hour() % 12
	case 'h':
		return (t.Hour()+11)%12 + 1
	case 'm':
		return t.Minute()
	case 's':
		return t.Second()
	}
	return t.Nanosecond() / unitOf(max(e.count, 3))
}

// unitOf returns the value, in nanoseconds, of the last digit of a fraction with the given number of digits.
func unitOf(digits int) int {
	unit := 1
	for range 9 - digits {
		unit *= 10
	}
	return unit
}
