// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// encodings returns the descriptions of the encodings that a fingerprint names. A fingerprint is the text that
// identifies the format of a store or topic, such as StoreDescription.Encodings.
func (v *version) encodings(of string) []plan.EncodingDescription {
	return plan.EncodingsIn(v.allEncodings(), of)
}

func (v *version) allEncodings() []plan.EncodingDescription {
	all := make([]plan.EncodingDescription, len(v.Encodings))
	for i, e := range v.Encodings {
		all[i] = plan.EncodingDescription(e)
	}
	return all
}

// fields compares the fields of the types in an old and a new fingerprint. keys names the encoding of a store's keys,
// or is "".
func (c comparison) fields(was, is, keys string) plan.FieldChanges {
	return plan.CompareFields(c.old.encodings(was), c.now.encodings(is), keys)
}

// onlyRenamed reports whether an old and a new fingerprint differ only in the name of a type.
func (c comparison) onlyRenamed(was, is string) bool {
	for _, now := range c.now.encodings(is) {
		format, _, _ := strings.Cut(now.Name, "(")
		for _, old := range c.old.encodings(was) {
			if strings.HasPrefix(old.Name, format+"(") && old.Versions[0][""] != "custom" &&
				slices.EqualFunc(old.Versions, now.Versions, maps.Equal) && strings.ReplaceAll(was, old.Name, now.Name) == is {
				return true
			}
		}
	}
	return false
}
