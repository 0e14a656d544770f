// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/topics"
)

// groupTopics gives the group coordinator its view of all topics. The view is built on demand and kept
// until a topic or a right changes: a new view makes groups resolve their regular expressions again.
type groupTopics struct {
	topics *topics.Registry
	rights func() rightsVersion
	last   atomic.Pointer[topicsView]
}

type topicsView struct {
	version uint64 // of the registry, read before the topics: a view is never taken for newer than it is
	rights  rightsVersion
	topics  *group.Topics
}

func (g *groupTopics) view() *group.Topics {
	version, rights := g.topics.Version(), g.rights()
	if v := g.last.Load(); v != nil && v.version == version && v.rights == rights {
		return v.topics
	}
	var all []group.Topic
	for _, t := range g.topics.All() {
		all = append(all, group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions()))})
	}
	v := &topicsView{version, rights, group.NewTopics(all)}
	g.last.Store(v)
	return v.topics
}
