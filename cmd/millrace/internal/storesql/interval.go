// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"database/sql/driver"
	"math"
	"strconv"
	"strings"

	"modernc.org/sqlite/vtab"
)

// An interval has all values of a column that may satisfy some conditions. Both ends are included, also for < and >.
// A nil end is open.
type interval struct{ low, high driver.Value }

func (i interval) open() bool { return i.low == nil && i.high == nil }

func (i interval) empty() bool { return i.low != nil && i.high != nil && compare(i.low, i.high) > 0 }

func (i interval) intersect(other interval) interval {
	if i.low == nil || other.low != nil && compare(other.low, i.low) > 0 {
		i.low = other.low
	}
	if i.high == nil || other.high != nil && compare(other.high, i.high) < 0 {
		i.high = other.high
	}
	return i
}

// intervalOf returns the interval of "column op operand", for a column of type t and the collation BINARY.
func intervalOf(t valueType, op vtab.ConstraintOp, operand driver.Value) interval {
	if op == vtab.OpLIKE || op == vtab.OpGLOB {
		if pattern, ok := operand.(string); ok && t.text() {
			return intervalOfPattern(op, pattern)
		}
		return interval{}
	}
	around := equivalent(t, operand, op == vtab.OpEQ)
	switch op {
	case vtab.OpGT, vtab.OpGE:
		around.high = nil
	case vtab.OpLT, vtab.OpLE:
		around.low = nil
	default:
	}
	return around
}

// equivalent returns the values of type t that are next to an operand in a comparison, or the open interval if that
// depends on the operand's affinity, which is unknown. For example, the text '05' equals a 5 from an INTEGER column,
// but not the literal 5.
func equivalent(t valueType, operand driver.Value, equality bool) interval {
	switch v := operand.(type) {
	case string:
		if t.text() || equality && !t.numeric() {
			return interval{v, v}
		}
		if n, ok := canonicalInteger(v); ok && t.numeric() { // the column's affinity converts it
			return equivalent(t, n, equality)
		}
	case int64:
		if t == typeNumber { // rounding passes over no float64
			return interval{float64(v), float64(v)}
		}
		if t.numeric() || t == typeUnsigned {
			return interval{v, v}
		}
	case float64:
		if t == typeNumber {
			return interval{v, v}
		}
		if (t.numeric() || t == typeUnsigned) && math.Abs(v) < 1<<63 {
			return interval{int64(math.Floor(v)), int64(math.Ceil(v))}
		}
	}
	return interval{}
}

// canonicalInteger parses the text that SQLite makes of an integer.
func canonicalInteger(text string) (int64, bool) {
	if text == "" || text[0] > '9' { // saves the allocation of an error
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == text
}

// intervalOfPattern returns the texts that begin like a pattern. It uses only ASCII, since SQLite's patterns compare
// other characters after a lenient decoding. LIKE ignores case, and upper case sorts first.
func intervalOfPattern(op vtab.ConstraintOp, pattern string) interval {
	wildcards := "%_\x00"
	if op == vtab.OpGLOB {
		wildcards = "*?[\x00"
	}
	if n := strings.IndexFunc(pattern, func(r rune) bool { return r >= 0x7f || strings.ContainsRune(wildcards, r) }); n >= 0 {
		pattern = pattern[:n]
	}
	if pattern == "" {
		return interval{}
	}
	low, high := pattern, []byte(pattern)
	if op == vtab.OpLIKE {
		low, high = strings.ToUpper(pattern), []byte(strings.ToLower(pattern))
	}
	high[len(high)-1]++
	return interval{low, string(high)}
}
