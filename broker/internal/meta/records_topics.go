// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"encoding/hex"
	"fmt"
)

// Topic is the record that creates a topic, or changes its partitions or configs.
type Topic struct {
	Name       string            `json:"name"`
	ID         ID                `json:"id"`
	Partitions int32             `json:"partitions"`
	Born       int32             `json:"born"` // [Image.Incarnation] when the topic was created
	Internal   bool              `json:"internal,omitempty"`
	Configs    map[string]string `json:"configs,omitempty"` // overrides of the broker's defaults
}

func (r Topic) apply(m *Image) error {
	old, exists := m.Topics.Get(r.Name)
	switch {
	case !ValidTopicName(r.Name):
		return fmt.Errorf("topic name %.300q", r.Name)
	case r.ID == ID{}, exists && old.ID != r.ID, !exists && m.HasTopic(r.ID):
		return fmt.Errorf("topic %q with id %s is a duplicate, or has no id", r.Name, r.ID)
	case r.Partitions < max(1, old.Partitions), r.Born < 0, r.Born > m.Incarnation:
		return fmt.Errorf("topic %q has %d partitions, born %d", r.Name, r.Partitions, r.Born)
	}
	put(&m.Topics, r.Name, r, true)
	put(&m.topicNames, r.ID.String(), r.Name, true)
	return nil
}

// RemoveTopic is the record that deletes a topic.
type RemoveTopic struct {
	ID ID `json:"id"`
}

func (r RemoveTopic) apply(m *Image) error {
	t, ok := m.TopicWithID(r.ID)
	if !ok {
		return fmt.Errorf("no topic has the id %s", r.ID)
	}
	for i := int32(0); i < t.Partitions && m.Partitions.Len() > 0; i++ {
		put(&m.Partitions, PartitionID{r.ID, i}.key(), Partition{}, false)
	}
	put(&m.Topics, t.Name, Topic{}, false)
	put(&m.topicNames, r.ID.String(), "", false)
	return nil
}

// TopicWithID returns the topic that has an id.
func (m *Image) TopicWithID(id ID) (Topic, bool) {
	name, _ := m.topicNames.Get(id.String())
	return m.Topics.Get(name)
}

// HasTopic reports whether a topic has the id.
func (m *Image) HasTopic(id ID) bool {
	_, ok := m.topicNames.Get(id.String())
	return ok
}

// An ID is a topic id. It is random, never zero and never reused.
type ID [16]byte

// String returns the id in hex, as in the name of the topic's directory.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText writes the id in hex.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText reads an id in hex.
func (id *ID) UnmarshalText(b []byte) error {
	if len(b) != hex.EncodedLen(len(id)) {
		return fmt.Errorf("topic id %q", b)
	}
	_, err := hex.Decode(id[:], b)
	return err
}

// MaxTopicName is the length of the longest name of a topic.
const MaxTopicName = 249

// ValidTopicName reports whether a topic can have the name. The rules are those of Kafka's Topic.validate.
func ValidTopicName(name string) bool {
	for _, c := range []byte(name) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return name != "" && name != "." && name != ".." && len(name) <= MaxTopicName
}
