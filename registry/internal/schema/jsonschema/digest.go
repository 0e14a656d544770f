// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// A digest identifies a JSON value, whatever the order of its members and the spelling of its numbers.
type digest [sha256.Size]byte

// digests caches the digest of each value, so that nested values are hashed once.
type digests map[*jsontree.Value]digest

func (known digests) of(v *jsontree.Value) digest {
	if d, ok := known[v]; ok {
		return d
	}
	text := v.Text
	if v.Is(jsontree.Number) && strings.ContainsAny(text, ".eE") {
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			text = strconv.FormatFloat(f, 'f', -1, 64)
		}
	}
	content := append([]byte(v.Kind), text...)
	for _, item := range v.Sorted() {
		d := known.of(item)
		content = append(strconv.AppendQuote(content, item.Key), d[:]...)
	}
	known[v] = sha256.Sum256(content)
	return known[v]
}
