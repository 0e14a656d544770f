// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"slices"
)

// AsFetched returns the record in hand as it was before interceptors changed it, nil if there is none.
func (c *Current) AsFetched() *Raw {
	if c.Raw == nil {
		return nil
	}
	if i, ok := slices.BinarySearchFunc(c.Fetched, c.Raw.Offset, func(r Raw, offset int64) int { return cmp.Compare(r.Offset, offset) }); ok {
		return &c.Fetched[i]
	}
	return c.Raw
}
