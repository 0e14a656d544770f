// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// A timeFormat says how the cells of an input spell times.
type timeFormat struct {
	option string // "", a name of epochUnits, or a layout of package time
	zone   *time.Location
	last   string // the layout that fitted the previous cell
}

var epochUnits = map[string]time.Duration{"unix": time.Second, "unixms": time.Millisecond, "unixus": time.Microsecond, "unixns": time.Nanosecond}

// layouts are the spellings that have only one meaning. Package time accepts a fraction after the seconds.
var layouts = func() (all []string) {
	for _, date := range []string{"2006-1-2T", "2006-1-2 ", "2006/1/2 ", "2.1.2006 ", "2 Jan 2006 ", "2-Jan-2006 ", "2 January 2006 ", "Jan 2, 2006 ", "January 2, 2006 "} {
		all = append(all, date[:len(date)-1])
		for _, clock := range []string{"15:04:05", "15:04", "3:04:05 PM", "3:04 PM"} {
			for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
				all = append(all, date+clock+zone)
			}
		}
	}
	return append(all, time.RFC1123Z)
}()

func newTimeFormat(option, zone string) (*timeFormat, error) {
	if option != "" && epochUnits[option] == 0 && !strings.Contains(option, "06") {
		return nil, fmt.Errorf("time.format: %q is neither unix, unixms, unixus, unixns nor a Go layout such as 02/01/2006 15:04", option)
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("time.zone: %w", err)
	}
	return &timeFormat{option: option, zone: location, last: time.RFC3339}, nil
}

var (
	decimal  = regexp.MustCompile(`^-?\d{1,20}(\.\d{1,20})?$`)
	dayMonth = regexp.MustCompile(`^\d\d?[/-]\d\d?[/-]\d\d`)
)

func (f *timeFormat) parse(text string) (time.Time, error) {
	text = strings.TrimSpace(text)
	unit := epochUnits[f.option]
	if f.option != "" && unit == 0 {
		if t, err := time.ParseInLocation(f.option, text, f.zone); err == nil {
			return t, nil
		}
	}
	if t, err := time.ParseInLocation(f.last, text, f.zone); err == nil {
		return t, nil
	}
	if unit != 0 && decimal.MatchString(text) {
		return sinceEpoch(text, unit)
	}
	zone := f.zone
	if before, ok := strings.CutSuffix(text, " UTC"); ok {
		text, zone = before, time.UTC
	}
	if t, err := time.ParseInLocation(f.last, text, zone); err == nil {
		return t, nil
	}
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			f.last = layout
			return t, nil
		}
	}
	return time.Time{}, f.explain(text)
}

func (f *timeFormat) explain(text string) error {
	switch {
	case f.option != "":
		return fmt.Errorf("it does not fit time.format=%s", f.option)
	case decimal.MatchString(text):
		return errors.New("its unit is unknown: set time.format to unix, unixms, unixus or unixns, or to a Go layout such as 20060102")
	case dayMonth.MatchString(text):
		return errors.New("the day or the month may come first: set time.format to a Go layout, such as 02/01/2006 15:04 or 01/02/2006 15:04")
	}
	return errors.New("it is not a time such as 2026-06-01T12:00:00Z: set time.format to its Go layout")
}

// sinceEpoch converts a decimal number of units without rounding.
func sinceEpoch(number string, unit time.Duration) (time.Time, error) {
	n, _ := new(big.Rat).SetString(number) // it is a decimal
	ns := new(big.Int).Quo(new(big.Int).Mul(n.Num(), big.NewInt(int64(unit))), n.Denom())
	if !ns.IsInt64() {
		return time.Time{}, errors.New("it is after the year 2262: check the unit in time.format")
	}
	return time.Unix(0, ns.Int64()).UTC(), nil
}
