// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
)

// A Topic has partitions and configs, which may change, and fields that never do.
type Topic struct {
	Name     string
	ID       ID
	Internal bool           // clients may only read it
	Metrics  *metrics.Topic // set before the topic is published

	born  int32 // the incarnation that created it
	parts atomic.Pointer[[]*Partition]
	conf  atomic.Pointer[conf.Topic]
}

// newTopicOf returns a topic without partitions.
func (r *Registry) newTopicOf(m meta.Topic) *Topic {
	t := &Topic{Name: m.Name, ID: m.ID, Internal: m.Internal, born: m.Born}
	t.parts.Store(new([]*Partition))
	t.conf.Store(r.defaults.Load().ForTopic(m.Configs))
	return t
}

// Config returns the configs that hold for the topic now.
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
	if !meta.ValidTopicName(name) {
		return fmt.Errorf("%w: %.300q", ErrInvalid, name)
	}
	return nil
}
