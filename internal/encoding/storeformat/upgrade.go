// SPDX-License-Identifier: Apache-2.0

package storeformat

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// The name of an encoding with upgrades lists its versions, the oldest first:
//
//	upgrade{{int64#84222325 | msgpack(main.Total)}}
//
// A store's fingerprint contains the names of its encodings, even of those that another encoding wraps. So the store's
// earlier fingerprints can be derived from its current one. Each earlier version in the list carries a hash of its
// fields, after the "#". Without the hash, a program that edits its old type instead of adding a version would keep its
// fingerprint and misread its rows.
const (
	opens   = "upgrade{{"
	between = " | "
	closes  = "}}"
)

// MaxVersions is how many versions an encoding may have.
const MaxVersions = 100

// maxFingerprints bounds the result of beforeUpgrades. The store of an outer join has two encodings, whose possible
// names multiply.
const maxFingerprints = 1 << 16

// A Version is an encoding without upgrades, and the type that it encodes.
type Version struct {
	Name string
	Type reflect.Type
}

// Listable reports whether v's name can appear in a list of versions: it must not contain the list's delimiters.
func (v Version) Listable() bool {
	return !strings.Contains(v.Name+"}", closes) && !strings.Contains(" "+v.Name+" ", between)
}

// An Encoding is a list of versions, the oldest first. Without an upgrade it has one version.
type Encoding []Version

// Name returns the name of the encoding.
func (e Encoding) Name() string {
	names := make([]string, len(e))
	for i, v := range e {
		names[i] = v.Name
		if i < len(e)-1 {
			names[i] += fmt.Sprintf("#%08x", hashFields(v.Fields()))
		}
	}
	return join(names)
}

func hashFields(fields map[string]string) uint32 {
	h := uint64(fnvStart)
	for _, path := range slices.Sorted(maps.Keys(fields)) {
		h = fnv(h, path+" "+fields[path]+"\n")
	}
	return uint32(h)
}

func join(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return opens + strings.Join(names, between) + closes
}

// cut finds the first list of versions in a text. It returns the versions, or nil if there is no list, and the text
// before and after the list.
func cut(text string) (before string, versions []string, after string) {
	before, rest, _ := strings.Cut(text, opens)
	list, after, ok := strings.Cut(rest, closes)
	if !ok {
		return text, nil, ""
	}
	return before, strings.SplitN(list, between, MaxVersions), after
}

// Upgrades counts the upgrades in a fingerprint or in the name of an encoding. Slices count as one: they too can be
// added to a store but never removed, and a program without them would misread the rows.
func Upgrades(text string) (n int) {
	if HasSlices(text) {
		n++
	}
	for _, versions, rest := cut(text); versions != nil; _, versions, rest = cut(rest) {
		n += len(versions) - 1
	}
	return n
}

// Uses reports whether a fingerprint contains the named encoding, other than as one version in a list of upgrades.
func Uses(fingerprint, encoding string) bool {
	before, versions, after := cut(fingerprint)
	return strings.Contains(before, encoding) || versions != nil && (join(versions) == encoding || Uses(after, encoding))
}

// inUTC ends the name of an encoding of JSON keys whose times are in UTC.
const inUTC = ";utc)"

// KeysInUTC returns the name of an encoding of JSON keys, for keys with times that are written in UTC.
func KeysInUTC(name string) string { return strings.TrimSuffix(name, ")") + inUTC }

// HasKeysInUTC reports whether a fingerprint contains an encoding that [KeysInUTC] has named.
func HasKeysInUTC(fingerprint string) bool { return strings.Contains(fingerprint, inUTC) }

// slicesPattern matches the end of the encodings of a store of slices, also within a fingerprint.
var slicesPattern = regexp.MustCompile(`,slices1=\d+(\)?)$`)

// InSlices returns the encodings of a window store, for rows that are slices of version 1. advance is in ms, and
// 0 for sliding windows.
func InSlices(serdes string, advance int64) string {
	return fmt.Sprintf("%s,slices1=%d", serdes, advance)
}

// HasSlices reports whether a fingerprint or the encodings of a store are those of slices.
func HasSlices(text string) bool {
	return strings.Contains(text, ",slices1=") && slicesPattern.MatchString(text)
}

// WithoutSlices returns a fingerprint or the encodings of a store as they are with a row per window.
func WithoutSlices(text string) string { return slicesPattern.ReplaceAllString(text, "$1") }

// Readable returns a form or the name of an encoding, followed by all that it may have been before its upgrades, or in
// earlier releases.
func Readable(text string) []string {
	all := beforeUpgrades(text)
	for _, old := range asReleased(text) {
		all = append(all, beforeUpgrades(old)...)
	}
	if HasSlices(text) {
		all = append(all, Readable(WithoutSlices(text))...)
	}
	if HasKeysInUTC(text) {
		all = append(all, Readable(strings.ReplaceAll(text, inUTC, ")"))...)
	}
	return all
}

func beforeUpgrades(text string) []string {
	before, versions, after := cut(text)
	if versions == nil {
		return []string{text}
	}
	var all []string
	rests := beforeUpgrades(after)
	for _, name := range earlier(versions) {
		for _, rest := range rests[:min(len(rests), maxFingerprints-len(all))] {
			all = append(all, before+name+rest)
		}
	}
	return all
}

// earlier returns all names that an encoding may have had, the current one first. A new type often takes over the old
// type's name: Account is renamed to AccountV1, and the new type is called Account. So a version may have had the type
// name of a later one.
func earlier(versions []string) []string {
	names := []string{join(versions)}
	for i := len(versions) - 2; i >= 0; i-- {
		own := versions[i][:max(0, strings.LastIndexByte(versions[i], '#'))]
		names = append(names, join(append(versions[:i:i], own)))
		for _, later := range versions[i+1:] {
			format, _, typed := strings.Cut(own, "(")
			from, to := strings.IndexByte(later, '('), strings.LastIndexByte(later, ')')
			if typed && 0 <= from && from < to {
				names = append(names, join(append(versions[:i:i], format+later[from:to+1])))
			}
		}
	}
	return names
}

// CheckKeys returns an error if the encoding of that name has upgrades.
func CheckKeys(encoding string) error {
	if Upgrades(encoding) > 0 {
		return errors.New("keys cannot have upgrades: their bytes determine the partition and the row")
	}
	return nil
}

// Latest returns the name of the last version of an encoding.
func Latest(encoding string) string {
	if before, versions, after := cut(encoding); versions != nil {
		return before + versions[len(versions)-1] + after
	}
	return encoding
}
