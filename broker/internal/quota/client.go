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

// maxName is the maximum length in bytes of a user name or client id in a quota. Longer client ids are truncated.
const maxName = 1024

// Limits on how long a request waits for its quota, on top of any throttle time already sent to the client.
const (
	// produceMaxWait is below the clients' request timeouts. Otherwise an overloaded quota would be spent on requests
	// that clients have already abandoned and resent.
	produceMaxWait = 15 * time.Second
	// noAcksMaxWait applies to acks=0, where the client neither waits nor resends the records.
	noAcksMaxWait = 10 * time.Minute
	// mutationMaxWait applies to requests that create or delete partitions, in versions that have no error code for an
	// exceeded quota. Such a request is served anyway after this time.
	mutationMaxWait = 5 * time.Second
)

// maxNoAcksQueue is how many requests may wait for one quota before a further request with acks=0 is rejected. Each
// waiting request keeps its connection even if the client has closed it, and so counts against max.connections.
const maxNoAcksQueue = 1000

// A Conn is the quota state of one connection. The zero value is ready for use.
type Conn struct {
	throttledUntil [kinds]time.Time // for each kind of quota, when the last throttle time sent ends
	admitted       time.Time        // when its last request was admitted; only Admit uses it
}

// A Client is the sender of a request.
type Client struct {
	m    *Manager
	conn *Conn
	identity
}

// LimitsRequests reports whether there is any quota of a user or a client id.
func (m *Manager) LimitsRequests() bool { return m.rules.Load().requests }

// Client returns the sender of a request on conn. principal is of the form "User:NAME".
func (m *Manager) Client(conn *Conn, principal, clientID string) Client {
	_, user, _ := strings.Cut(principal, ":")
	if len(clientID) > maxName {
		clientID = strings.Clone(clientID[:maxName])
	}
	return Client{m, conn, identity{user: user, clientID: clientID}}
}

// Peek is the number of bytes after a request's client id that [Client.Admit] needs to see.
const Peek = 4

// Admit blocks until a request of the given size may be read, and charges its bytes if it is a produce request. The
// argument rest holds the first bytes after the header. After an error the caller must close the connection, because an
// error response could reorder a producer's batches.
func (c *Client) Admit(ctx context.Context, h wire.Header, rest []byte, size int) error {
	if c.conn.admitted.IsZero() {
		c.conn.admitted = time.Now()
	}
	// As in Kafka, each connection may send one request per quota window even over its quota, so that heartbeats keep
	// members in their groups.
	c.await(ctx, claim{kind: requestTime, from: c.conn.admitted.Add(c.m.cfg.Load().Window)})
	now := time.Now()
	c.conn.admitted = now
	switch key := kmsg.Key(h.Key); {
	case permissive(key, h.Version):
		c.await(ctx, claim{kind: mutated, from: now, maxWait: mutationMaxWait})
	case key == kmsg.Produce:
		cl := claim{kind: produced, tokens: size, from: now, maxWait: produceMaxWait}
		if isNoAcks(h.Version, rest) {
			cl.maxWait, cl.maxAhead = noAcksMaxWait, maxNoAcksQueue
		}
		if !c.await(ctx, cl) {
			return fmt.Errorf("user %.100q, client id %.100q: a request has waited %v for its turn under %s",
				c.user, c.clientID, time.Since(now).Round(time.Second), kindNames[produced])
		}
	}
	return ctx.Err()
}

// Abandon refunds an admitted request that did not arrive completely.
func (c *Client) Abandon(h wire.Header, size int) {
	if kmsg.Key(h.Key) == kmsg.Produce {
		c.refund(produced, size)
	}
}

func (c *Client) refund(k kind, tokens int) {
	c.m.with(k, c.identity, func(a *account, _ time.Time) time.Duration {
		a.refund(float64(tokens))
		a.wakeFirst()
		return 0
	})
}

// isNoAcks reports whether a produce request begins with a null transactional id and acks=0.
func isNoAcks(version int16, rest []byte) bool {
	if version >= 9 { // the header's tagged fields come first, and the string is compact
		return bytes.HasPrefix(rest, []byte{0, 0, 0, 0})
	}
	return bytes.HasPrefix(rest, []byte{0xff, 0xff, 0, 0})
}

// permissive reports whether a request changes topics and is too old for the error THROTTLING_QUOTA_EXCEEDED (KIP-599).
func permissive(key kmsg.Key, version int16) bool {
	return key == kmsg.CreateTopics && version < 6 || key == kmsg.DeleteTopics && version < 5 ||
		key == kmsg.CreatePartitions && version < 3
}
