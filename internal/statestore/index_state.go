// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"slices"
)

// indexFormat is the version of the layout of index entries. Entries of another version are built again.
const indexFormat = 1

// An indexState describes the index entries of a backing store. Each write stores it as JSON, under the empty key among
// the entries.
type indexState struct {
	Format int `json:"format"`
	// Header is the store's header after that write. If the store has another one, a program without these indexes has
	// changed the rows since.
	Header  []byte          `json:"header"`
	Serdes  string          `json:"serdes"`
	Indexes []indexProgress `json:"indexes"` // in the order of indexedBase.indexes

	unreadable error // why the stored state is unknown
	stuck      error // why the builder's last attempt has failed
}

// An indexProgress says which rows have their entries in one index.
type indexProgress struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Whole   bool   `json:"whole"`
	Next    []byte `json:"next"` // unless Whole, only the rows before this key have entries
	Entries int64  `json:"entries"`
	Failed  int64  `json:"failed"` // how many of them are of rows for which the function has panicked
}

// count adds changes to the numbers of entries.
func (p *indexProgress) count(c *entryChanges) {
	p.Entries += c.added
	p.Failed += c.failed
}

// covers reports whether the index has the entry of a row with this key, if the row exists.
func (p *indexProgress) covers(key []byte) bool { return p.Whole || bytes.Compare(key, p.Next) < 0 }

// unfinished returns the position of the first index that is not whole, or -1.
func (s *indexState) unfinished() int {
	return slices.IndexFunc(s.Indexes, func(p indexProgress) bool { return !p.Whole })
}

// readState returns the progress of the program's indexes, and notes the stored indexes that are obsolete.
func (b *indexedBase) readState(serdes string) (*indexState, error) {
	header, written, err := b.Header()
	if err != nil {
		return nil, err
	}
	stored, err := b.storedState()
	if err != nil {
		return nil, err
	}
	current := stored.Format == indexFormat && stored.Serdes == serdes && bytes.Equal(stored.Header, header.Append(nil))
	state := &indexState{Format: indexFormat, Serdes: serdes}
	for _, x := range b.indexes {
		state.Indexes = append(state.Indexes, indexProgress{Name: x.Name, ID: x.ID(), Whole: !written})
	}
	for _, was := range stored.Indexes {
		if i := slices.IndexFunc(state.Indexes, func(p indexProgress) bool { return p.ID == was.ID }); i >= 0 && current && b.matchesSample(b.indexes[i], was) {
			state.Indexes[i] = was
		} else {
			b.obsolete = append(b.obsolete, was.Name)
		}
	}
	return state, nil
}

// sampledEntries is how many rows matchesSample checks.
const sampledEntries = 100

// matchesSample reports whether the first rows have the entries that the index's function gives them. That catches most
// functions that have changed without a new version. An index that can't be checked does not match.
func (b *indexedBase) matchesSample(x *Index, p indexProgress) bool {
	rows, err := b.Iterate(nil, nil, Forward)
	if err != nil {
		return false
	}
	defer rows.Close()
	entries, err := b.IterateIndex(nil, nil, Forward)
	if err != nil {
		return false
	}
	defer entries.Close()
	value := b.values.New()
	for n := 0; n < sampledEntries && rows.Next() && p.covers(rows.Key()); n++ {
		if b.decode(value, rows.Key(), rows.Value()) != nil {
			return false
		}
		entry, _ := x.key(entryPrefix(x.Name), value)
		entry = append(entry, rows.Key()...)
		if entries.Narrow(entry, append(slices.Clip(entry), 0)); !entries.Next() {
			return false
		}
	}
	return rows.Err() == nil
}

// storedState returns the state of the last write, or the zero state if the store has never had an index.
func (b *indexedBase) storedState() (state indexState, err error) {
	it, err := b.IterateIndex(nil, []byte{0}, Forward)
	if err != nil {
		return state, err
	}
	if it.Next() {
		err = json.Unmarshal(it.Value(), &state)
	}
	return state, errors.Join(err, it.Err(), it.Close())
}

// beginWrite deletes obsolete entries, and returns a copy of the state for the caller to update. The caller holds b.mu.
func (b *indexedBase) beginWrite() (*indexState, error) {
	state := *b.state.Load()
	if state.unreadable != nil {
		return nil, state.unreadable
	}
	if len(b.obsolete) > 0 {
		header, _, err := b.Header()
		if err != nil {
			return nil, err
		}
		w := &Writes{ranges: true}
		for _, name := range b.obsolete {
			w.list = append(w.list, Write{Key: entryPrefix(name), Value: successor(entryPrefix(name)), Range: true, Index: true})
		}
		if err := b.endWrite(w, new(state), header); err != nil {
			return nil, err
		}
		b.obsolete = nil
	}
	state.Indexes = slices.Clone(state.Indexes)
	return &state, nil
}

// endWrite writes w together with the state after it, which must not change afterwards. The caller holds b.mu.
func (b *indexedBase) endWrite(w *Writes, state *indexState, h Header) error {
	state.Header = h.Append(nil)
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	w.list = append(w.list, Write{Value: text, Index: true})
	write := b.BackingStore.Load
	if w.Ranges() {
		write = b.BackingStore.Apply
	}
	if err := write(w, h); err != nil {
		return err
	}
	b.state.Store(state)
	return nil
}
