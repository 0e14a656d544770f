// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"strings"
	"sync"
	"time"
)

// unknownTopics limits the logging of requests for topics that do not exist. Clients repeat these requests, often
// without telling their users, so each topic is logged once a minute. A client that only checks whether a topic exists
// may be about to create the topic. Its request is therefore logged only if the topic is still being requested some
// seconds later.
type unknownTopics struct {
	mu   sync.Mutex
	seen map[string]unknownTopic // by name
}

type unknownTopic struct {
	firstSeen time.Time
	logged    time.Time
}

const (
	unknownTopicPeriod = time.Minute
	unknownTopicWait   = 5 * time.Second // the delay for a client that does not ask for auto-creation
	maxUnknownTopics   = 1000            // limits the size of unknownTopics.seen
)

// due records a request for a topic, and reports whether to log it now. wantsCreation means that the client allows
// auto-creation.
func (u *unknownTopics) due(topic string, wantsCreation bool, now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	t, ok := u.seen[topic]
	if !ok {
		t.firstSeen = now
		if u.seen == nil || len(u.seen) >= maxUnknownTopics {
			u.seen = make(map[string]unknownTopic)
		}
	}
	due := now.Sub(t.logged) >= unknownTopicPeriod && (wantsCreation || now.Sub(t.firstSeen) >= unknownTopicWait)
	if due {
		t.logged = now
	}
	if due || !ok {
		u.seen[strings.Clone(topic)] = t
	}
	return due
}

// noteUnknownTopic logs a request for a topic that does not exist and is not auto-created.
func (h *topicAPI) noteUnknownTopic(r *request, topic string, wantsCreation bool) {
	if !h.unknown.due(topic, wantsCreation, time.Now()) {
		return
	}
	why := "the client does not ask for it to be created"
	if wantsCreation {
		why = "auto.create.topics.enable is false"
	}
	h.log.Info("unknown topic", "topic", topic, "client_id", strings.ToValidUTF8(r.clientID, "?"), "host", r.conn.Host, "not_created", why)
}
