// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/state"
)

// A Form is the form of a store as it is committed with the offsets. So a change is noticed where no base is left to tell.
type Form struct {
	Hash     int64
	Upgrades int64
}

// FormOf returns the form of a store.
func FormOf(s state.Core) Form {
	text := storeformat.Of(s.Kind(), s.Serdes())
	return Form{storeformat.Hash(text), int64(storeformat.Upgrades(text))}
}

// CommittedForm returns the form that a store had when the metadata of an input was committed.
func CommittedForm(metadata, store string) (f Form, ok bool) {
	m, _ := decodeTimes(metadata)
	f.Hash, ok = m.observed[HashName(storeForm(store))]
	f.Upgrades = m.observed[HashName(storeUpgrades(store))]
	return f, ok
}

// WithForms returns metadata with the present forms of stores. It leaves metadata as it is that is not the engine's.
func WithForms(metadata string, stores []state.Core) string {
	m, ok := decodeTimes(metadata)
	if !ok {
		return metadata
	}
	m.setForms(stores)
	return m.encode()
}

// setForms notes as many forms as there is room for.
func (m committedTimes) setForms(stores []state.Core) {
	for _, s := range stores {
		f := FormOf(s)
		m.setIfRoom(storeForm(s.Name()), f.Hash)
		delete(m.observed, HashName(storeUpgrades(s.Name())))
		if f.Upgrades > 0 {
			m.setIfRoom(storeUpgrades(s.Name()), f.Upgrades)
		}
	}
}

func (m committedTimes) setIfRoom(name string, v int64) {
	if _, has := m.observed[HashName(name)]; has || len(m.observed) <= maxObserved {
		m.observed[HashName(name)] = v
	}
}

// storeForm and storeUpgrades are the names under which the form of a store is committed.
func storeForm(store string) string     { return "form " + store }
func storeUpgrades(store string) string { return "upgrades " + store }

// fieldsName is the name under which the fingerprint of the fields of all stored types is committed.
const fieldsName = "fields of the stored types"

// NoteFields adds the fingerprint of the application's stored fields to the metadata, if there is room. 0 is none.
func (s *Sealed) NoteFields(fingerprint int64) {
	if fingerprint == 0 {
		return
	}
	for topic, metadata := range s.Metadata {
		if m, ok := decodeTimes(metadata); ok {
			m.setIfRoom(fieldsName, fingerprint)
			s.Metadata[topic] = m.encode()
		}
	}
}

// LatestFields returns the fingerprint of the latest commit among some metadata, or 0 if that commit has none.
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
