// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/wire"
)

// maxName is the most bytes of a name in an entity. Longer client ids count by their beginning.
const maxName = 1024

// How long a request waits beyond the throttle time that its connection was told.
const (
	// producePatience is below the request timeouts of clients. Otherwise an overloaded account would be spent
	// on requests that their clients have given up and sent again.
	producePatience = 15 * time.Second
	// unansweredPatience is for acks=0, where no client waits and none would send the records again.
	unansweredPatience = 10 * time.Minute
	// mutationPatience is for the versions that can't be refused: they are served after it.
	mutationPatience = 5 * time.Second
)

// maxUnanswered is how many requests may wait for an account before one with acks=0 is refused. Each keeps its
// connection, even if the client has closed it, and so takes a place of max.connections from everybody.
const maxUnanswered = 1000

// A Conn is the state of one connection. The zero value is that of a new one.
type Conn struct {
	told     [kinds]time.Time // the ends of its throttle times
	admitted time.Time        // its last request; only Admit uses it
}

// A Client is the sender of a request.
type Client struct {
	m    *Manager
	conn *Conn
	who
}

// LimitsRequests reports whether there is any quota of a user or a client id.
func (m *Manager) LimitsRequests() bool { return m.rules.Load().requests }

// Client returns the sender of a request on conn. principal is of the form "User:NAME".
func (m *Manager) Client(conn *Conn, principal, clientID string) Client {
	_, user, _ := strings.Cut(principal, ":")
	if len(clientID) > maxName {
		clientID = strings.Clone(clientID[:maxName])
	}
	return Client{m, conn, who{user: user, clientID: clientID}}
}

// Peek is how many bytes after a request's client id [Client.Admit] needs.
const Peek = 4

// Admit blocks until a request of size bytes may be read, and charges a produce request. rest follows the
// header. After an error the caller closes the connection: an error code could reorder a producer's batches.
func (c *Client) Admit(ctx context.Context, h wire.Header, rest []byte, size int) error {
	if c.conn.admitted.IsZero() {
		c.conn.admitted = time.Now()
	}
	// Each connection gets one request per window, as in Kafka, so that members stay in their groups.
	c.await(ctx, claim{kind: worked, from: c.conn.admitted.Add(c.m.cfg.Load().Window)})
	now := time.Now()
	c.conn.admitted = now
	switch key := kmsg.Key(h.Key); {
	case permissive(key, h.Version):
		c.await(ctx, claim{kind: mutated, from: now, patience: mutationPatience})
	case key == kmsg.Produce:
		cl := claim{kind: produced, tokens: size, from: now, patience: producePatience}
		if unanswered(h.Version, rest) {
			cl.patience, cl.maxAhead = unansweredPatience, maxUnanswered
		}
		if !c.await(ctx, cl) {
			return fmt.Errorf("user %.100q, client id %.100q: a request has waited %v for its turn under %s",
				c.user, c.clientID, time.Since(now).Round(time.Second), kindNames[produced])
		}
	}
	return ctx.Err()
}

// Abandon refunds an admitted request that did not arrive whole.
func (c *Client) Abandon(h wire.Header, size int) {
	if kmsg.Key(h.Key) == kmsg.Produce {
		c.refund(produced, size)
	}
}

func (c *Client) refund(k kind, tokens int) {
	c.m.with(k, c.who, func(a *account, _ time.Time) time.Duration {
		a.refund(float64(tokens))
		a.wakeFirst()
		return 0
	})
}

// unanswered reports whether a produce request begins with a null transactional id and acks=0.
func unanswered(version int16, rest []byte) bool {
	if version >= 9 { // the header's tagged fields come first, and the string is compact
		return bytes.HasPrefix(rest, []byte{0, 0, 0, 0})
	}
	return bytes.HasPrefix(rest, []byte{0xff, 0xff, 0, 0})
}

// permissive reports whether a request changes topics in a version without THROTTLING_QUOTA_EXCEEDED (KIP-599).
func permissive(key kmsg.Key, version int16) bool {
	return key == kmsg.CreateTopics && version < 6 || key == kmsg.DeleteTopics && version < 5 ||
		key == kmsg.CreatePartitions && version < 3
}
