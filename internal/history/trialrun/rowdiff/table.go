// SPDX-License-Identifier: Apache-2.0

package rowdiff

import (
	"bytes"
	"math"
)

// A tableRow judges the records of one key. They arrive in the order of their origins.
type tableRow struct {
	*Join
	visit Visit

	deployed, tried *Record // the last records, which may be tombstones
	pending         bool
}

func (t *tableRow) add(e *entry) error {
	switch e.origin {
	case Deployed:
		t.deployed = &e.Record
	case Settled, Unsettled:
		t.tried, t.pending = &e.Record, e.origin == Unsettled
	case DeployedLater:
		t.pending = t.pending || t.same(&e.Record, t.tried)
	default:
		t.pending = t.pending || t.same(&e.Record, t.deployed)
	}
	return nil
}

func (t *tableRow) end() error {
	defer func() { *t = tableRow{Join: t.Join, visit: t.visit} }()
	deployed, tried := present(t.deployed), present(t.tried)
	switch {
	case deployed == nil && tried == nil:
		return nil
	case t.outside():
		return t.visit(Outside, nil, nil)
	case t.same(deployed, tried):
		return t.visit(Equal, nil, nil)
	case t.pending || t.deployed != nil && t.deployed.Timestamp >= t.OpenFrom:
		return t.visit(Pending, nil, nil)
	case t.deployed == nil && t.Deleted(tried):
		return t.visit(Outside, nil, nil)
	case deployed == nil:
		return t.visit(Added, nil, tried)
	case tried == nil:
		return t.visit(Missing, deployed, nil)
	}
	return t.visit(Changed, deployed, tried)
}

// outside reports whether the row has expired, or whether its last change on either side is out of range.
func (t *tableRow) outside() bool {
	changed, key := int64(math.MinInt64), []byte(nil)
	for _, r := range [...]*Record{t.deployed, t.tried} {
		if r != nil {
			changed, key = max(changed, r.Timestamp), r.Key
		}
	}
	return changed < t.From || changed >= t.Until || t.Expired(key)
}

func (t *tableRow) same(a, b *Record) bool {
	if a, b = present(a), present(b); a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.Value, b.Value) || bytes.Equal(t.Canonical(a.Value), t.Canonical(b.Value))
}

// present returns nil for a tombstone.
func present(r *Record) *Record {
	if r == nil || r.Value == nil {
		return nil
	}
	return r
}
