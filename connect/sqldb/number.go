// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

func (d *dialect) toNumber(c *column, v rows.Value) (_ any, err error) {
	text := v.Text()
	switch {
	case v.Kind() == 't':
		text = "1"
	case v.Kind() == 'f':
		text = "0"
	case c.kind == change.Int: // check here, because MySQL would silently round a fraction
		whole, fraction, _ := strings.Cut(strings.TrimSpace(text), ".")
		if digits := strings.TrimLeft(whole, "+-"); digits == "" || strings.Trim(digits, "0123456789") != "" || strings.Trim(fraction, "0") != "" {
			return nil, fmt.Errorf("%.100s is not a whole number", v)
		}
		text = whole
	case c.kind == change.Float:
		err = c.checkFloat(strings.TrimSpace(text))
	default:
		err = c.checkScale(strings.TrimSpace(text))
	}
	if err != nil {
		return nil, err
	}
	return d.number(c, text)
}

// checkFloat rejects a number that a floating-point column would change unexpectedly. A user who chose such a column
// expects fractions to be rounded, but does not expect an integer to change or a number to become zero. If the sink
// chose the column's type itself, no rounding is accepted.
func (c *column) checkFloat(text string) error {
	bits := 64
	if c.single {
		bits = 32
	}
	f, err := strconv.ParseFloat(text, bits)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return fmt.Errorf("%.100s is out of range", text)
	case err != nil, math.IsNaN(f), math.IsInf(f, 0): // the database decides
		return nil
	case (c.inferred || f == 0 || !strings.ContainsAny(text, ".eE")) && !rows.HasAllDigits(f, bits, []byte(text)):
		return fmt.Errorf("%.100s would lose digits as %s: give the column a decimal or text type", text, strconv.FormatFloat(f, 'g', -1, bits))
	}
	return nil
}

// checkScale rejects a number that the column would round.
func (c *column) checkScale(text string) error {
	if c.scale == nil {
		return nil
	}
	mantissa, power, _ := strings.Cut(strings.ToLower(text), "e")
	exponent, _ := strconv.ParseInt(power, 10, 32) // 0 if there is none
	whole, fraction, _ := strings.Cut(strings.TrimLeft(mantissa, "+-"), ".")
	digits := strings.TrimRight(whole+fraction, "0")
	if digits == "" || strings.Trim(digits, "0123456789") != "" { // zero, or not a plain number: the database decides
		return nil
	}
	if int64(len(digits)-len(whole))-exponent > int64(*c.scale) {
		return fmt.Errorf("%.100s would be rounded to %d decimal places: give the column a larger scale or another type, or round in a mapping", text, *c.scale)
	}
	return nil
}

var decimalSize = regexp.MustCompile(`^(?:numeric|decimal)\(\d+,(-?\d+)\)`)

// scaleOf returns the scale of a type such as numeric(12,2) or decimal(12,2). It returns nil for any other type.
func scaleOf(declared string) *int {
	m := decimalSize.FindStringSubmatch(declared)
	if m == nil {
		return nil
	}
	scale, _ := strconv.Atoi(m[1]) // the pattern matches only digits
	return &scale
}
