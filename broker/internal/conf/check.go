// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// maxValueBytes is the longest string that all versions of the protocol can describe.
const maxValueBytes = math.MaxInt16

// Check returns an error if value is not valid for the option. The argument name is the name that the client used for
// the option. The error is an [ErrInvalid], unless Kafka uses another code for the case.
func (o *Option) Check(name, value string) error {
	if len(value) > maxValueBytes {
		return refusal.New(ErrInvalid, "The value of %s is longer than %d bytes.", name, maxValueBytes)
	}
	value = strings.TrimSpace(value)
	n, err := o.parse(name, value)
	switch {
	case err != nil:
		return err
	case o.rule != nil:
		return o.rule(name, value)
	case n < o.min:
		return invalid(name, value, "Value must be at least "+strconv.FormatFloat(o.min, 'f', -1, 64))
	case n > o.max:
		return invalid(name, value, "Value must be no more than "+strconv.FormatFloat(o.max, 'f', -1, 64))
	case o.Type == typeList:
		return o.checkList(name, value)
	default:
		return o.checkAllowed(name, value)
	}
}

// parse checks the type of a value. It returns the value of a numeric option, and 0 for other types.
func (o *Option) parse(name, value string) (float64, error) {
	var n int64
	var err error
	switch o.Type {
	case typeLong:
		n, err = strconv.ParseInt(value, 10, 64)
	case typeInt:
		n, err = strconv.ParseInt(value, 10, 32)
	case typeFloat:
		if f, err := strconv.ParseFloat(value, 64); err == nil && !math.IsNaN(f) {
			return f, nil
		}
		err = strconv.ErrSyntax
	case typeBool:
		if !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false") {
			return 0, invalid(name, value, "Expected value to be either true or false")
		}
	default:
	}
	if err != nil {
		return 0, invalid(name, value, "Not a number of type "+o.Type.String())
	}
	return float64(n), nil
}

func (o *Option) checkList(name, value string) error {
	for _, e := range Elements(value) {
		if e == "" {
			return refusal.New(ErrInvalid, "Configuration '%s' values must not be empty.", name)
		}
		if err := o.checkAllowed(name, e); err != nil {
			return err
		}
	}
	return nil
}

func (o *Option) checkAllowed(name, value string) error {
	if o.allowed != nil && !slices.Contains(o.allowed, value) {
		return invalid(name, value, "String must be one of: "+strings.Join(o.allowed, ", "))
	}
	return nil
}

func invalid(name, value, why string) error {
	return refusal.New(ErrInvalid, "Invalid value %s for configuration %s: %s", value, name, why)
}

func gzipLevel(name, value string) error {
	if n, _ := strconv.Atoi(value); n != -1 && (n < 1 || n > 9) {
		return invalid(name, value, "Value must be between 1 and 9 or equal to -1")
	}
	return nil
}
