// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"strings"
	"sync"
	"time"
)

// unknownTopics decides when to log that a client asks for a topic that is not there.
// Clients ask again and again, many of them without a word to their users: a topic is
// logged once a minute. One that only looks whether a topic exists may be about to create
// it, and is logged if it still asks seconds later.
type unknownTopics struct {
	mu   sync.Mutex
	seen map[string]unknownTopic // by name
}

type unknownTopic struct {
	asked  time.Time // for the first time
	logged time.Time
}

const (
	unknownTopicPeriod = time.Minute
	unknownTopicWait   = 5 * time.Second // for a client that does not ask for the topic to be created
	maxUnknownTopics   = 1000            // are remembered
)

// due reports whether the topic is to be logged now, and remembers it. wanted: the client
// asks for it to be created.
func (u *unknownTopics) due(topic string, wanted bool, now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	t, ok := u.seen[topic]
	if !ok {
		t.asked = now
		if u.seen == nil || len(u.seen) >= maxUnknownTopics {
			u.seen = make(map[string]unknownTopic)
		}
	}
	due := now.Sub(t.logged) >= unknownTopicPeriod && (wanted || now.Sub(t.asked) >= unknownTopicWait)
	if due {
		t.logged = now
	}
	if due || !ok {
		u.seen[strings.Clone(topic)] = t
	}
	return due
}

// noteUnknownTopic logs that a topic was asked for that is not there and is not made.
func (h *topicAPI) noteUnknownTopic(r *request, topic string, wanted bool) {
	if !h.unknown.due(topic, wanted, time.Now()) {
		return
	}
	why := "the client does not ask for it to be created"
	if wanted {
		why = "auto.create.topics.enable is false"
	}
	h.log.Info("unknown topic", "topic", topic, "client_id", strings.ToValidUTF8(r.clientID, "?"), "host", r.conn.Host, "not_created", why)
}
