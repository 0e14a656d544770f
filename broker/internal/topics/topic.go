// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// A Topic has partitions and configs, which may change. Its exported fields never change.
type Topic struct {
	Name     string
	ID       ID
	Internal bool           // clients may only read it
	Metrics  *metrics.Topic // set before the topic is published

	parts atomic.Pointer[[]*Partition]
	conf  atomic.Pointer[conf.Topic]
}

// newTopicOf returns a topic without partitions.
func (r *Registry) newTopicOf(m meta.Topic) *Topic {
	t := &Topic{Name: m.Name, ID: m.ID, Internal: m.Internal}
	t.parts.Store(new([]*Partition))
	t.conf.Store(r.Configs.Defaults().ForTopic(m.Configs))
	return t
}

// Config returns the topic's current effective configs.
func (t *Topic) Config() *conf.Topic { return t.conf.Load() }

// Partitions returns all partitions by number. The caller must not modify the slice.
func (t *Topic) Partitions() []*Partition { return *t.parts.Load() }

// Partition returns partition i, or nil if there is none.
func (t *Topic) Partition(i int32) *Partition {
	if parts := t.Partitions(); i >= 0 && int(i) < len(parts) {
		return parts[i]
	}
	return nil
}

// ID is the id of a topic.
type ID = meta.ID

// CheckName returns an [ErrInvalid] if a topic can't have the name.
func CheckName(name string) error {
	const invalid = "Topic name is invalid: "
	switch {
	case meta.ValidTopicName(name):
		return nil
	case name == "":
		return refusal.New(ErrInvalid, invalid+"the empty string is not allowed")
	case name == "." || name == "..":
		return refusal.New(ErrInvalid, invalid+"'%s' is not allowed", name)
	case len(name) > meta.MaxTopicName:
		return refusal.New(ErrInvalid, invalid+"the length of '%s' is longer than the max allowed length %d", name, meta.MaxTopicName)
	default:
		return refusal.New(ErrInvalid, invalid+"'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	}
}
