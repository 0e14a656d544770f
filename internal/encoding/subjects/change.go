// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"maps"
	"slices"

	"github.com/google/uuid"
)

// A Change collects the records that would change a State. It does not modify the State.
type Change struct {
	*State
	Records []Record
	marked  map[string]bool // the contexts whose highest id this change has recorded
}

func (c *Change) put(k key, value any) {
	c.Records = append(c.Records, Record{Encode(k.canonical()), Encode(value)})
}

// remove adds a tombstone for the key k. The topic may hold k in several JSON spellings, and compaction compares bytes,
// so each spelling gets its own tombstone.
func (c *Change) remove(k key) {
	for _, other := range c.spellings[k.canonical()] {
		c.Records = append(c.Records, Record{Key: []byte(other)})
	}
	c.Records = append(c.Records, Record{Key: Encode(k.canonical())})
}

// PutVersion adds or replaces a version.
func (c *Change) PutVersion(v Version) {
	if !c.contexts[v.Context] {
		k := key{Type: contextKey, Context: v.Context}.canonical()
		c.put(k, shortValue{Tenant: k.Tenant, Context: k.Context})
	}
	value := schemaValue{Subject: v.Name.String(), Version: v.Number, ID: v.ID, Content: v.Content, Deleted: v.Deleted}
	if guid, err := uuid.Parse(v.GUID); err == nil && v.GUID != v.Sum() {
		value.MD5 = guid[:]
	}
	if value.Type == DefaultType {
		value.Type = ""
	}
	c.put(key{Type: schemaKey, Subject: value.Subject, Version: v.Number}, value)
}

// RemoveVersion deletes a version permanently. Its id stays used.
func (c *Change) RemoveVersion(p Place) {
	c.markHighestID(p.Context)
	c.remove(key{Type: schemaKey, Subject: p.Name.String(), Version: p.Number})
}

// KeepHighestIDs records the highest schema id of each context in which no version has that id any more. That happens
// when another registry implementation has removed the versions. Without the record, compaction would lose the id.
func (c *Change) KeepHighestIDs() {
	for _, context := range slices.Sorted(maps.Keys(c.highest)) {
		if First(c.WithID(Name{Context: context}, c.highest[context]), All) == nil {
			c.markHighestID(context)
		}
	}
}

func (c *Change) markHighestID(context string) {
	if c.marked[context] || c.recorded[context] >= c.highest[context] {
		return
	}
	if c.marked == nil {
		c.marked = map[string]bool{}
	}
	c.marked[context] = true
	c.put(key{Type: noopKey, HighestIDOf: context}, shortValue{ID: c.highest[context]})
}

// SoftDelete marks all versions of a subject as deleted. The subject must have at least one version.
func (c *Change) SoftDelete(n Name) {
	c.put(key{Type: deleteKey, Subject: n.String()}, shortValue{Subject: n.String(), Version: First(c.Newest(n), All).Number})
}

// PutConfig sets the config of a subject or context. An empty one removes it.
func (c *Change) PutConfig(n Name, config Config) {
	k := key{Type: configKey, Subject: n.String()}
	if len(config) > 0 {
		if config = maps.Clone(config); k.Subject != "" {
			config["subject"] = Encode(k.Subject)
		}
		c.put(k, config)
	} else if c.configs[n] != nil {
		c.remove(k)
	}
}

// PutMode sets the mode of a subject or context. An empty one removes it.
func (c *Change) PutMode(n Name, mode string) {
	k := key{Type: modeKey, Subject: n.String()}
	if mode != "" {
		c.put(k, shortValue{Subject: k.Subject, Mode: mode})
	} else if c.modes[n] != "" {
		c.remove(k)
	}
}

// RemoveContext removes a context from the list. Its ids stay used.
func (c *Change) RemoveContext(context string) {
	if c.contexts[context] {
		c.remove(key{Type: contextKey, Context: context})
	}
}
