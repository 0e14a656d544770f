// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"
)

// Apply applies the next record of the registry's topic. The timestamp is in Unix milliseconds. An error means that the
// record was skipped.
func (s *State) Apply(r Record, timestamp int64) error {
	var k key
	if err := json.Unmarshal(r.Key, &k); err != nil {
		return fmt.Errorf("read the key: %w", err)
	}
	k = k.canonical()
	s.noteSpelling(k, r)
	n := ParseName(k.Subject, DefaultContext)
	switch {
	case k.Type == noopKey && k.HighestIDOf == "":
		return nil
	case len(r.Value) == 0:
		s.applyTombstone(k, n)
		return nil
	case k.Type == schemaKey:
		return s.applySchema(Place{n, k.Version}, r.Value, timestamp)
	case k.Type == configKey:
		return s.applyConfig(n, r.Value)
	}
	return s.applyShort(k, n, r.Value)
}

func (s *State) noteSpelling(k key, r Record) {
	if k.Type == noopKey || bytes.Equal(r.Key, Encode(k)) {
		return
	}
	s.spellings[k] = slices.DeleteFunc(s.spellings[k], func(other string) bool { return other == string(r.Key) })
	if len(r.Value) > 0 {
		s.spellings[k] = append(s.spellings[k], string(r.Key))
	}
}

func (s *State) applyTombstone(k key, n Name) {
	switch k.Type {
	case schemaKey:
		s.drop(Place{n, k.Version})
	case configKey:
		delete(s.configs, n)
	case modeKey:
		delete(s.modes, n)
	case contextKey:
		if k.Context != DefaultContext && First(s.Versions(Name{Context: k.Context}), All) == nil {
			delete(s.contexts, k.Context)
		}
	}
}

func (s *State) applySchema(p Place, raw []byte, timestamp int64) error {
	var value schemaValue
	err := json.Unmarshal(raw, &value)
	s.highest[p.Context] = max(s.highest[p.Context], value.ID) // even for an invalid record: clients may know its id
	if err != nil {
		return fmt.Errorf("read a schema: %w", err)
	}
	if p.Subject == "" || p.Number < 1 || value.ID < 0 || value.Schema == "" {
		return errors.New("a schema lacks its subject, version, id or text")
	}
	v := Version{Place: p, Content: value.Content, ID: value.ID, GUID: cmp.Or(value.GUID, value.Sum()), Deleted: value.Deleted, Time: timestamp}
	v.Type = cmp.Or(v.Type, DefaultType)
	if guid, err := uuid.FromBytes(value.MD5); err == nil {
		v.GUID = guid.String()
	}
	switch owner := First(s.WithID(Name{Context: p.Context}, v.ID), All); {
	case owner == nil:
	case owner.Schema == v.Schema:
		v.Schema = owner.Schema // one copy in memory
	case owner.Type != v.Type || v.Type != "PROTOBUF": // releases of Confluent's registry print Protobuf differently
		return fmt.Errorf("id %d belongs to another schema, version %d of %q", v.ID, owner.Number, owner.Name)
	}
	s.set(v)
	return nil
}

func (s *State) applyConfig(n Name, raw []byte) error {
	var config Config
	if err := json.Unmarshal(raw, &config); err != nil {
		return fmt.Errorf("read a config: %w", err)
	}
	maps.DeleteFunc(config, func(name string, value json.RawMessage) bool {
		return name == "subject" || name == "offset" || name == "ts" || string(value) == "null"
	})
	s.configs[n] = config
	return nil
}

func (s *State) applyShort(k key, n Name, raw []byte) error {
	var value shortValue
	if err := json.Unmarshal(raw, &value); err != nil {
		return fmt.Errorf("read a value of type %q: %w", k.Type, err)
	}
	switch k.Type {
	case noopKey:
		s.recorded[k.HighestIDOf] = value.ID
		s.highest[k.HighestIDOf] = max(s.highest[k.HighestIDOf], value.ID)
	case modeKey:
		s.modes[n] = value.Mode
	case contextKey:
		s.contexts[cmp.Or(k.Context, DefaultContext)] = true
	case deleteKey:
		for _, v := range slices.Collect(s.Newest(n)) {
			if deleted := *v; !v.Deleted && v.Number <= value.Version {
				deleted.Deleted = true
				s.set(deleted)
			}
		}
	case clearKey:
		for _, v := range slices.Collect(s.Versions(n)) {
			if v.Deleted {
				s.drop(v.Place)
			}
		}
	default:
		return fmt.Errorf("the key type %q is unknown", k.Type)
	}
	return nil
}

func (s *State) set(v Version) {
	s.drop(v.Place)
	if First(s.Versions(v.Name), All) == nil {
		s.subjects++
	}
	v.texts = new(texts)
	s.byPlace.Set(&v)
	s.byID.Set(&v)
	s.byGUID.Set(&v)
	s.contexts[v.Context] = true
	for _, r := range v.References {
		target := r.Target(v.Context)
		if s.referrers[target] == nil {
			s.referrers[target] = map[*Version]bool{}
		}
		s.referrers[target][&v] = true
	}
}

func (s *State) drop(p Place) {
	v, found := s.byPlace.Delete(&Version{Place: p})
	if !found {
		return
	}
	s.byID.Delete(v)
	s.byGUID.Delete(v)
	for _, r := range v.References {
		target := r.Target(v.Context)
		if delete(s.referrers[target], v); len(s.referrers[target]) == 0 {
			delete(s.referrers, target)
		}
	}
	if First(s.Versions(p.Name), All) == nil {
		s.subjects--
	}
}
