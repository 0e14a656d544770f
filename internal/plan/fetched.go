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

// Kept returns a copy for work that goes on outside of the record's turn. It shares no memory with the fetch.
func (c *Current) Kept() Current {
	if c.Raw == nil {
		return *c
	}
	return Current{Topic: c.Topic, Partition: c.Partition, Raw: new(c.Raw.Clone()), Fetched: []Raw{c.AsFetched().Clone()}, Again: c.Again}
}

// Clone returns a copy that shares no memory with r.
func (r Raw) Clone() Raw {
	r.Key, r.Value = slices.Clone(r.Key), slices.Clone(r.Value)
	OwnHeaders(&r, true)
	return r
}
