// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"hash/fnv"

	"github.com/millrace/millrace/internal/plan"
)

// An origin identifies an event, so that the event is recognized when it is reprocessed after a crash. It consists of
// the position of the input record, the event's index among the events derived from that record, and a few bits of a
// hash of the record's topic. A negative origin means unknown. That happens if an upstream operator emits the event at
// a commit or from a timer, or if the event is processed out of offset order.
type origin int64

const nowhere origin = -1

const (
	topicBits = 8
	indexBits = 12
)

// origins assigns origins to events.
type origins struct {
	env    plan.Env
	hashes map[string]origin // of topics
	topic  string            // of the last event
	hash   origin            // of that topic
	offset int64
	index  origin
}

// next returns the origin of the current event.
func (p *origins) next() origin {
	from := p.env.Current()
	if from.Raw == nil || from.Again {
		return nowhere
	}
	switch {
	case from.Topic != p.topic:
		hash, known := p.hashes[from.Topic]
		if !known {
			h := fnv.New32a()
			_, _ = h.Write([]byte(from.Topic))
			hash = origin(h.Sum32() & (1<<topicBits - 1))
			p.hashes[from.Topic] = hash
		}
		p.topic, p.hash, p.offset, p.index = from.Topic, hash, from.Position(), 0
	case from.Position() != p.offset:
		p.offset, p.index = from.Position(), 0
	default:
		if p.index++; p.index >= 1<<indexBits {
			return nowhere
		}
	}
	return origin(p.offset)<<(indexBits+topicBits) | p.index<<topicBits | p.hash
}

// isUpTo reports whether o equals last, or precedes it in the same topic. It returns false if either origin is unknown.
func (o origin) isUpTo(last origin) bool {
	return o >= 0 && o <= last && (o^last)&(1<<topicBits-1) == 0
}
