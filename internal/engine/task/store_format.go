// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/statestore"
)

// A Form is a fingerprint of how a store encodes its rows. It is committed with the offsets, and so reveals a format
// change even if no local copy of the store is left to compare with.
type Form struct {
	Hash     int64
	Upgrades int64
}

// FormOf returns the format fingerprint of a store.
func FormOf(s statestore.Core) Form {
	text := storeformat.Of(s.Kind(), s.Serdes())
	return Form{storeformat.Hash(text), int64(storeformat.Upgrades(text))}
}

// CommittedForm returns the format fingerprint of a store from the committed metadata of an input.
func CommittedForm(metadata, store string) (f Form, ok bool) {
	m, _ := decodeTimes(metadata)
	f.Hash, ok = m.observed[HashName(formatName(store))]
	f.Upgrades = m.observed[HashName(upgradesName(store))]
	return f, ok
}

// WithForms returns metadata with the current format fingerprints of stores. Metadata that the engine did not write is
// returned unchanged.
func WithForms(metadata string, stores []statestore.Core) string {
	m, ok := decodeTimes(metadata)
	if !ok {
		return metadata
	}
	m.setFormats(stores)
	return m.encode()
}

// UpgradedForms returns metadata of version 1 with the format fingerprints of those stores whose rows were upgraded or
// are slices. It returns "" if there are none.
func UpgradedForms(stores []statestore.Core) string {
	m := committedTimes{observed: map[uint64]int64{}}
	m.setFormats(slices.DeleteFunc(slices.Clone(stores), func(s statestore.Core) bool { return FormOf(s).Upgrades == 0 }))
	if len(m.observed) == 0 {
		return ""
	}
	return m.encode()
}

// setFormats adds the format fingerprints of as many stores as fit.
func (m committedTimes) setFormats(stores []statestore.Core) {
	for _, s := range stores {
		f := FormOf(s)
		m.setIfFits(formatName(s.Name()), f.Hash)
		delete(m.observed, HashName(upgradesName(s.Name())))
		if f.Upgrades > 0 {
			m.setIfFits(upgradesName(s.Name()), f.Upgrades)
		}
	}
}

func (m committedTimes) setIfFits(name string, v int64) {
	if _, has := m.observed[HashName(name)]; has || len(m.observed) <= maxObserved {
		m.observed[HashName(name)] = v
	}
}

// formatName and upgradesName return the names under which the format fingerprint of a store is committed.
func formatName(store string) string   { return "form " + store }
func upgradesName(store string) string { return "upgrades " + store }

// fieldsName is the name under which the fingerprint of the fields of all stored types is committed.
const fieldsName = "fields of the stored types"

// NoteFields adds the fingerprint of the application's stored fields to the metadata, if it fits. A fingerprint of 0 is
// ignored.
func (s *Sealed) NoteFields(fingerprint int64) {
	if fingerprint == 0 {
		return
	}
	for topic, metadata := range s.Metadata {
		if m, ok := decodeTimes(metadata); ok {
			m.setIfFits(fieldsName, fingerprint)
			s.Metadata[topic] = m.encode()
		}
	}
}

// LatestFields finds the latest commit in a list of offset metadata and returns its fields fingerprint, or 0 if it has
// none.
func LatestFields(metadata []string) (fingerprint int64) {
	var latest int64
	for _, text := range metadata {
		m, _ := decodeTimes(text)
		if number := m.observed[HashName(numberName)]; number > latest {
			latest, fingerprint = number, m.observed[HashName(fieldsName)]
		}
	}
	return fingerprint
}
