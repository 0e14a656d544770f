// SPDX-License-Identifier: Apache-2.0

package query

import (
	"encoding/json/jsontext"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/statestore"
)

// A JSONIndex describes a secondary index.
type JSONIndex struct {
	Name string `json:"name"`
	// Type is that of the index's values: "string", "integer", "number", "boolean" or "time". A time is written in the
	// format of RFC 3339.
	Type string `json:"type"`
}

// Indexes returns the store's secondary indexes, sorted by name.
func (r JSONRows) Indexes() (all []JSONIndex) {
	for _, x := range r.indexes() {
		all = append(all, JSONIndex{x.Name, x.Type.Name})
	}
	return all
}

func (r JSONRows) indexes() []*statestore.Index {
	if store := statestore.KeyValueCoreOf(r.codec); store != nil {
		return store.Indexes()
	}
	return nil
}

// wantIndexed selects rows by the index of a selection.
func (r JSONRows) wantIndexed(which Selection) (wanted, error) {
	i := slices.IndexFunc(r.indexes(), func(x *statestore.Index) bool { return x.Name == which.Index })
	if i < 0 {
		return wanted{}, fmt.Errorf("%w: store %q has no index %q", ErrInvalidQuery, r.source.name, which.Index)
	}
	x := r.indexes()[i]
	parse := func(text string) ([]byte, error) {
		key, err := x.Type.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%w: index %q: %w", ErrInvalidQuery, x.Name, err)
		}
		return key, nil
	}
	switch {
	case which.Prefix.OK:
		key, _ := x.Type.Parse(which.Prefix.Value) // fails only for types that have no prefixes
		return indexPrefix(x, key)
	case which.Key.OK:
		return indexRange(x, parse, which.Key, which.Key)
	}
	return indexRange(x, parse, which.First, which.Last)
}

// indexed returns the values that the store's indexes have for a row, by name. It leaves out an index whose function
// panics for the row, so that the row itself can still be read.
func (r JSONRows) indexed(key, value []byte) (all map[string]jsontext.Value) {
	for _, x := range r.indexes() {
		indexKey, err := statestore.KeyValueCoreOf(r.codec).IndexKey(x, key, value)
		if err != nil {
			continue
		}
		if text, err := x.Type.JSON(indexKey); err == nil {
			if all == nil {
				all = map[string]jsontext.Value{}
			}
			all[x.Name] = text
		}
	}
	return all
}
