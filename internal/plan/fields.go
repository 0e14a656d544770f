// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// FieldChanges lists the differences between two versions of a type, as messages for the user.
type FieldChanges struct {
	Lost  []string // changes that lose data when old values are read
	Grown []string // changes after which the new type can read old values, but not the other way round
}

// EncodingsIn returns the encodings that a store uses. The second argument is the store's format fingerprint.
func EncodingsIn(all []EncodingDescription, of string) []EncodingDescription {
	var used []EncodingDescription
	for _, e := range all {
		if len(e.Versions) > 0 && storeformat.Uses(of, e.Name) {
			used = append(used, e)
		}
	}
	return used
}

// CompareFields compares the encodings with which values were written (was) to those with which they are read, before
// any upgrade (is). The string keys names the encoding of a store's keys, or is "". A new field in a key counts as a
// loss, because the key then does not match its old row.
func CompareFields(was, is []EncodingDescription, keys string) (all FieldChanges) {
	for _, now := range is {
		for _, old := range was {
			if n := len(old.Versions); n > 0 && n <= len(now.Versions) && slices.Contains(storeformat.Readable(now.Name), old.Name) {
				all.add(storeformat.Latest(old.Name), old.Versions[n-1], now.Versions[n-1], now.Name == keys)
			}
		}
	}
	return all
}

// KeysIn returns the first name in a store's comma-separated encodings, which is that of its keys. It returns "" if no
// description has that name.
func KeysIn(all []EncodingDescription, encodings string) string {
	for _, e := range all {
		if strings.HasPrefix(encodings, e.Name+",") {
			return e.Name
		}
	}
	return ""
}

func (c *FieldChanges) add(encoding string, old, now map[string]string, isKey bool) {
	both := map[string]string{}
	maps.Copy(both, old)
	maps.Copy(both, now)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		parent := path[:max(0, strings.LastIndexAny(path, ".["))]
		field := encoding
		if path != "" {
			field = "field " + strings.TrimPrefix(path, ".") + " of " + encoding
		}
		switch was, is := old[path], now[path]; {
		case was == is, path != "" && old[parent] != now[parent]: // the change is reported for the parent
		case was == "" && isKey:
			c.Lost = append(c.Lost, field+" is new, so keys do not find their old rows")
		case was == "":
			c.Grown = append(c.Grown, field+" is new, and zero in old values")
		case is == "":
			c.Lost = append(c.Lost, field+" is dropped")
		case widens(was, is):
			c.Grown = append(c.Grown, fmt.Sprintf("%s widens from %s to %s", field, was, is))
		default:
			c.Lost = append(c.Lost, fmt.Sprintf("%s changes from %s to %s", field, was, is))
		}
	}
}

// wider maps a type to the next larger types that can hold all its values.
var wider = map[string][]string{
	"int8": {"int16"}, "int16": {"int32"}, "int32": {"int64"}, "float32": {"float64"},
	"uint8": {"uint16", "int16"}, "uint16": {"uint32", "int32"}, "uint32": {"uint64", "int64"},
}

func widens(was, is string) bool {
	return slices.ContainsFunc(wider[was], func(next string) bool { return next == is || widens(next, is) })
}

// StoreFields holds the encodings of a store for which the fields are known.
type StoreFields struct {
	Store, Changelog string
	Encodings        []EncodingDescription
	Keys             string // the name of the key encoding, if it is among Encodings
}

// StoreFields lists the stores that have a changelog and an encoding with fields.
func (p *Plan) StoreFields() (all []StoreFields) {
	described := p.Encodings()
	if len(described) == 0 {
		return nil
	}
	for _, sub := range p.Subs {
		for _, s := range sub.Stores {
			serdes := s.Empty().Serdes()
			if used := EncodingsIn(described, serdes); len(used) > 0 {
				all = append(all, StoreFields{s.Name, p.Changelog(s.Name), used, KeysIn(used, serdes)})
			}
		}
	}
	return all
}

// RepartitionFields maps every repartition topic to the encodings of its records for which the fields are known.
func (p *Plan) RepartitionFields() map[string][]EncodingDescription {
	described, all := p.Encodings(), map[string][]EncodingDescription{}
	for _, n := range p.nodes() {
		if n.Kind == Source && n.Internal {
			all[n.Topic] = EncodingsIn(described, n.Keys.Encoding().Name()+","+n.Values.Encoding().Name())
		}
	}
	return all
}

// LostInRecords is [CompareFields] for the records of a repartition topic, and returns only the losses. It also reports
// removed encodings: a store records the names of its encodings and would notice, but a topic does not.
func LostInRecords(was, is []EncodingDescription) []string {
	lost := CompareFields(was, is, "").Lost
	for _, old := range was {
		if !slices.ContainsFunc(is, func(now EncodingDescription) bool { return slices.Contains(storeformat.Readable(now.Name), old.Name) }) {
			lost = append(lost, "the encoding "+old.Name+" is gone")
		}
	}
	return lost
}
