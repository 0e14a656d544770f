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
	requestTime                // hundredths of a second, so that the rate is a percentage
	mutated                    // partitions created or deleted
	connected                  // connections of one address
	allConnections             // a config of the broker, not the quota of an entity
	kinds
)

var kindNames = [kinds]string{
	"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	"connection_creation_rate", "max.connection.creation.rate",
}

// An identity names either one client or the clients that share an account (a token bucket). For example, if all
// clients of a user share an account, its identity has only the user.
type identity struct{ user, clientID, ip string }

// A match is how a quota's entity specifies one of its parts (user, client id or address): not at all, by name, or as
// the default.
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

// A level is the combination of parts that an entity specifies, such as a named user with the default client id.
type level struct{ user, clientID, ip match }

// levels is in Kafka's order of precedence: the first level with a quota for a client applies.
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

// without returns a copy of w without the fields for which the level has the match m.
func (l level) without(m match, w identity) identity {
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

// An accountID identifies an account. Under a default quota, each name gets its own account.
type accountID struct {
	kind  kind
	level level
	identity
}

// rule returns the key of the account's quota in [rules].
func (id accountID) rule() accountID {
	id.identity = id.level.without(byDefault, id.identity)
	return id
}

// rules holds all quotas, indexed for lookup by client. It is immutable.
type rules struct {
	rates    map[accountID]float64 // per second
	used     [kinds][]level        // the levels that have a quota of each kind, in order of precedence
	requests bool                  // some quota applies to requests
}

func newRules(quotas iter.Seq[meta.Quota]) *rules {
	r := &rules{rates: make(map[accountID]float64)}
	used := make(map[accountID]bool)
	for q := range quotas {
		e := q.Entity
		l, w := level{matchOf(e.User), matchOf(e.ClientID), matchOf(e.IP)}, identity{user: e.User.Name, clientID: e.ClientID.Name}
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
func (r *rules) find(k kind, client identity) (accountID, float64) {
	for _, l := range r.used[k] {
		id := accountID{k, l, l.without(absent, client)}
		if rate, ok := r.rates[id.rule()]; ok {
			return id, rate
		}
	}
	return accountID{}, 0
}
