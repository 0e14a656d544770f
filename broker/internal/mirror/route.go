// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
)

// errDiverged means that the source's log does not continue the mirror's log. Mirroring of the topic then stops.
var errDiverged = errors.New("the source has diverged")

// A catalog holds the metadata of source topics.
type catalog struct {
	cluster string
	topics  map[string]*kmsg.MetadataResponseTopic
}

// lookUp fetches the source's metadata for the named topics, or for all if names is empty.
func (m *Manager) lookUp(ctx context.Context, names []string) (*catalog, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, m.source)
	if err != nil {
		return nil, fmt.Errorf("reach the source: %w", err)
	}
	c := &catalog{topics: make(map[string]*kmsg.MetadataResponseTopic)}
	if resp.ClusterID != nil {
		c.cluster = *resp.ClusterID
	}
	if c.cluster == m.cfg.Topics.ClusterID {
		return nil, fmt.Errorf("the source has the id of this cluster, %s: a cluster can't mirror itself", c.cluster)
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			c.topics[*t.Topic] = t
		}
	}
	return c, nil
}

// origin returns the value of [mirrors.SourceConfig] for a copy of the source topic t.
func (c *catalog) origin(t *kmsg.MetadataResponseTopic) string {
	return c.cluster + "/" + base64.RawURLEncoding.EncodeToString(t.TopicID[:])
}

// sourceOf returns the topic that t is a copy of.
func (c *catalog) sourceOf(t *topics.Topic) (*kmsg.MetadataResponseTopic, error) {
	origin, found := t.Config().Set[mirrors.SourceConfig], c.topics[t.Name]
	switch {
	case !strings.HasPrefix(origin, c.cluster+"/"):
		return nil, fmt.Errorf("the source is cluster %s, but the topic is a copy of %s", c.cluster, origin)
	case found == nil || found.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, errors.New("the source has no such topic")
	case found.ErrorCode != 0:
		return nil, kerr.ErrorForCode(found.ErrorCode)
	case origin != c.origin(found) && !strings.HasSuffix(origin, noTopicID):
		return nil, fmt.Errorf("%w: its topic was deleted and recreated", errDiverged)
	}
	return found, nil
}

// noTopicID ends the [mirrors.SourceConfig] of a topic that was copied from a Kafka release without topic ids. The
// source topic may get an id later, when its cluster is upgraded.
const noTopicID = "/AAAAAAAAAAAAAAAAAAAAAA"

// route assigns partitions to fetchers. Each partition has a [cursor], and each broker of the source cluster has a
// fetcher. An unassigned cursor goes to the fetcher of the partition's source leader. New fetchers are started in wg.
func (m *Manager) route(ctx context.Context, wg *sync.WaitGroup) {
	idle, wanted := m.idleCursors(), make(map[string]bool)
	for _, c := range idle {
		wanted[c.Topic.Name] = true
	}
	if len(idle) == 0 {
		return
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, failed := m.lookUp(call, slices.Collect(maps.Keys(wanted)))
	for _, c := range idle {
		leader, err := int32(noLeader), failed
		if err == nil {
			leader, err = c.findLeader(found)
		}
		if err != nil {
			m.release(ctx, c, err)
		} else if m.assign(c, leader) {
			wg.Go(func() { m.fetchFrom(ctx, leader) })
		}
	}
}

// idleCursors returns the cursors that have no fetcher and are not waiting to retry.
func (m *Manager) idleCursors() (idle []*cursor) {
	copying, now := m.topicsIn(mirrors.State.Copies), time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range copying {
		for _, p := range t.Partitions() {
			if !p.Leads() {
				continue
			}
			if c := m.cursorLocked(p); c.leader == noLeader && !now.Before(c.retry) {
				idle = append(idle, c)
			}
		}
	}
	return idle
}

// assign gives a cursor to the fetcher of a leader, and reports whether that fetcher must be started.
func (m *Manager) assign(c *cursor, leader int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	runs := m.fetching[leader]
	c.leader, m.fetching[leader] = leader, true
	return !runs
}

// release detaches a cursor from its fetcher after an error. Errors are normal during a leader change, so only
// persistent ones are logged.
func (m *Manager) release(ctx context.Context, c *cursor, err error) {
	const lasting = 3
	if errors.Is(err, errDiverged) {
		m.stop(ctx, c.Topic, err)
	}
	m.mu.Lock()
	c.leader, c.status.DoneWith, c.status.Problem = noLeader, "", err.Error()
	c.retry = time.Now().Add(min(time.Duration(c.failures)*tick, retryPause))
	c.failures++
	warn := c.failures == lasting
	m.mu.Unlock()
	if warn && ctx.Err() == nil {
		m.log.Warn("a mirror topic can't follow its source", "topic", c.Topic.Name, "partition", c.Index, "err", err)
	}
}
