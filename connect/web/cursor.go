// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"maps"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// maxSeen limits the number of items that a cursor remembers, so that the stored position fits into one Kafka record.
const maxSeen = 10_000

// A cursor marks how far a [Poll] has read. Its Value is the greatest value of the items' cursor field so far. Several
// items may have that same value, and some of them may appear only in a later poll. So the cursor also remembers which
// items with that value were already sent.
type cursor struct {
	Value string          `json:"cursor,omitzero"`
	Seen  map[uint64]bool `json:"seen,omitempty"` // the hashes of the sent items that have Value
}

func (c cursor) clone() cursor { return cursor{c.Value, maps.Clone(c.Seen)} }

// covers reports whether an item was sent before. The parameter value is the item's cursor field.
func (c cursor) covers(value string, item []byte) bool {
	if c.Value == "" {
		return false
	}
	order := compare(value, c.Value)
	return order < 0 || order == 0 && c.Seen[xxhash.Sum64(item)]
}

// advance records a sent item.
func (c *cursor) advance(value string, item []byte) {
	order := 1
	if c.Value != "" {
		order = compare(value, c.Value)
	}
	if order > 0 {
		c.Value = value
		clear(c.Seen)
	}
	if c.Seen == nil {
		c.Seen = map[uint64]bool{}
	}
	if order >= 0 && len(c.Seen) < maxSeen {
		c.Seen[xxhash.Sum64(item)] = true
	}
}

// compare orders two numbers by value, two RFC 3339 times chronologically, and other strings bytewise.
func compare(a, b string) int {
	if x, err := strconv.ParseInt(a, 10, 64); err == nil {
		if y, err := strconv.ParseInt(b, 10, 64); err == nil {
			return cmp.Compare(x, y)
		}
	}
	if x, err := time.Parse(time.RFC3339, a); err == nil {
		if y, err := time.Parse(time.RFC3339, b); err == nil {
			return x.Compare(y)
		}
	}
	if x, y := decimal(a), decimal(b); x != nil && y != nil {
		return x.Cmp(y)
	}
	return strings.Compare(a, b)
}

// decimal parses a plain decimal number, or returns nil. It accepts no exponent, because "12e4" may be a hexadecimal
// id.
func decimal(text string) *big.Rat {
	if len(text) > 100 || strings.Trim(text, "-.0123456789") != "" {
		return nil
	}
	n, _ := new(big.Rat).SetString(text)
	return n
}
