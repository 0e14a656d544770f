// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// AsFetched returns the current record as it was before interceptors changed it, or nil if there is no current record.
func (c *Current) AsFetched() *Raw {
	if c.Raw == nil {
		return nil
	}
	if i := slices.IndexFunc(c.Fetched, func(r Raw) bool { return r.Offset == c.Raw.Offset }); i >= 0 {
		return &c.Fetched[i]
	}
	return c.Raw
}

// Kept returns a copy of c for work that continues after the task has moved on to other records. The copy shares no
// memory with the fetch buffer.
func (c *Current) Kept() Current {
	kept := *c
	if kept.KeepWaited(); c.Raw != nil {
		kept.Raw, kept.Fetched = new(c.Raw.Clone()), []Raw{c.AsFetched().Clone()}
	}
	return kept
}

// KeepWaited makes c.Waited keep returning its present record, even after the operator has gone on to other records.
func (c *Current) KeepWaited() {
	if c.Waited != nil {
		waited := c.Waited()
		c.Waited = func() Raw { return waited }
	}
}

// Clone returns a copy that shares no memory with r.
func (r Raw) Clone() Raw {
	r.Key, r.Value = slices.Clone(r.Key), slices.Clone(r.Value)
	OwnHeaders(&r, true)
	return r
}
