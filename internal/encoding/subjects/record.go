// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"bytes"
	"encoding/json"
)

// DefaultTopic is the usual name of a registry's topic.
const DefaultTopic = "_schemas"

// A Record is a record of the registry's topic. Without a Value it is a tombstone.
type Record struct{ Key, Value []byte }

// The types of keys.
const (
	schemaKey  = "SCHEMA"
	configKey  = "CONFIG"
	modeKey    = "MODE"
	contextKey = "CONTEXT"
	deleteKey  = "DELETE_SUBJECT"
	clearKey   = "CLEAR_SUBJECT"
	noopKey    = "NOOP"
)

// A key is the JSON key of a record. Its fields are in the order that Confluent's registry writes, because compaction
// compares bytes.
type key struct {
	Type        string `json:"keytype"`
	Tenant      string `json:"tenant,omitempty"`
	Context     string `json:"context,omitempty"`
	Subject     string `json:"subject,omitempty"`
	Version     int32  `json:"version,omitempty"`
	Magic       int    `json:"magic"`
	HighestIDOf string `json:"highestIdOf,omitempty"` // a context
}

// canonical returns k in the form that this package writes.
func (k key) canonical() key {
	k.Subject, k.Magic, k.Tenant = ParseName(k.Subject, DefaultContext).String(), 0, ""
	switch k.Type {
	case schemaKey:
		k.Magic = 1
	case contextKey:
		k.Tenant = "default"
	}
	return k
}

type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	MD5     []byte `json:"md5,omitempty"`
	Content
	Deleted bool `json:"deleted"`
}

// A shortValue is the value of any record but a schema's or a config's.
type shortValue struct {
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id,omitempty"`
	Mode    string `json:"mode,omitempty"`
}

// A Config holds settings by name. Names that this registry does not know are kept.
type Config map[string]json.RawMessage

// Encode returns v as JSON. It panics if v cannot be encoded.
func Encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
