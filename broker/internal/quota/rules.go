// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"iter"
	"net/netip"

	"github.com/millrace/millrace/broker/internal/meta"
)

// A kind is the thing that a quota counts.
type kind uint8

const (
	produced       kind = iota // bytes
	fetched                    // bytes
	worked                     // hundredths of a second, so that the rate is a percentage
	mutated                    // partitions
	connected                  // connections of one address
	allConnections             // a config of the broker, not the quota of an entity
	kinds
)

var kindNames = [kinds]string{
	"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	"connection_creation_rate", "max.connection.creation.rate",
}

// A who names a client, or the clients that share an account: then the names that they need not share are empty.
type who struct{ user, clientID, ip string }

// A match is the way in which an entity has one of its parts.
type match uint8

const (
	absent match = iota
	byName
	byDefault
)

func matchOf(p meta.EntityPart) match {
	switch {
	case p.Default:
		return byDefault
	case p.Name != "":
		return byName
	default:
		return absent
	}
}

// A level is the shape of an entity.
type level struct{ user, clientID, ip match }

// levels has Kafka's order: the first level with a quota for a client decides.
var levels = [...]level{
	{user: byName, clientID: byName},
	{user: byName, clientID: byDefault},
	{user: byName},
	{user: byDefault, clientID: byName},
	{user: byDefault, clientID: byDefault},
	{user: byDefault},
	{clientID: byName},
	{clientID: byDefault},
	{ip: byName},
	{ip: byDefault},
}

// without returns w without the names that the level matches in one way.
func (l level) without(m match, w who) who {
	if l.user == m {
		w.user = ""
	}
	if l.clientID == m {
		w.clientID = ""
	}
	if l.ip == m {
		w.ip = ""
	}
	return w
}

// An accountID names an account. Under a default, each name has its own.
type accountID struct {
	kind  kind
	level level
	who
}

// rule returns the key of the account's quota in [rules].
func (id accountID) rule() accountID {
	id.who = id.level.without(byDefault, id.who)
	return id
}

// rules are all quotas, indexed for the look-up by client. They never change.
type rules struct {
	rates    map[accountID]float64 // per second
	used     [kinds][]level        // in the order of levels
	requests bool                  // some quota applies to requests
}

func newRules(quotas iter.Seq[meta.Quota]) *rules {
	r := &rules{rates: make(map[accountID]float64)}
	used := make(map[accountID]bool)
	for q := range quotas {
		e := q.Entity
		l, w := level{matchOf(e.User), matchOf(e.ClientID), matchOf(e.IP)}, who{user: e.User.Name, clientID: e.ClientID.Name}
		if addr, err := netip.ParseAddr(e.IP.Name); err == nil {
			w.ip = addr.Unmap().WithZone("").String()
		}
		for k := range allConnections {
			if rate := q.Values[kindNames[k]]; rate > 0 {
				r.rates[accountID{k, l, w}], used[accountID{kind: k, level: l}] = rate, true
				r.requests = r.requests || k != connected
			}
		}
	}
	for k := range kinds {
		for _, l := range levels {
			if used[accountID{kind: k, level: l}] {
				r.used[k] = append(r.used[k], l)
			}
		}
	}
	return r
}

// find returns the account and the rate of a client. The rate is 0 if it has no quota of the kind.
func (r *rules) find(k kind, client who) (accountID, float64) {
	for _, l := range r.used[k] {
		id := accountID{k, l, l.without(absent, client)}
		if rate, ok := r.rates[id.rule()]; ok {
			return id, rate
		}
	}
	return accountID{}, 0
}
