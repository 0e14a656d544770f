// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
)

// A shownMatch is a partial match as queries show it.
type shownMatch struct {
	Pattern string       `json:"pattern"`
	Version int64        `json:"version,omitzero"`
	Events  []shownEvent `json:"events"`
}

type shownEvent struct {
	Stage     string         `json:"stage"`
	Timestamp int64          `json:"timestamp"`
	Value     jsontext.Value `json:"value"`
}

// A tracedMatch is a match as a trace shows it.
type tracedMatch struct {
	Pattern  string        `json:"pattern"`
	Version  int64         `json:"version,omitzero"`
	TimedOut bool          `json:"timedOut,omitzero"`
	Events   []tracedEvent `json:"events"`
}

type tracedEvent struct {
	Stage     string `json:"stage"`
	Timestamp int64  `json:"timestamp"`
	Value     any    `json:"value"`
}

// inOrder reverses the events, which were collected from the last to the first.
func (m tracedMatch) inOrder() tracedMatch {
	slices.Reverse(m.Events)
	return m
}

// showRows defines how queries display a detection's store: the partial matches of each key.
func showRows[T any](keys serdecore.Text, events serde.Serde[T], rows serde.Serde[*row[T]]) *plan.Shown {
	text := serdeconv.Text(events)
	show := func(n *node[T], of *names) (m shownMatch, err error) {
		for m.Pattern, m.Version = of.pattern, of.version; n != nil && err == nil; n = n.before {
			e := shownEvent{Stage: of.stages[n.stage], Timestamp: n.time}
			var b []byte
			if b, err = events.Encode(n.event); err == nil {
				e.Value, err = text.ToJSON(b)
			}
			m.Events = append(m.Events, e)
		}
		slices.Reverse(m.Events)
		return m, err
	}
	return &plan.Shown{Prefix: []byte{keyRow}, Keys: keys, Values: serdecore.Text{ToJSON: func(src []byte) (jsontext.Value, error) {
		r, err := rows.Decode(src)
		if err != nil || r == nil {
			return jsontext.Value("null"), err
		}
		var all []shownMatch
		for _, p := range r.patterns {
			for _, n := range p.lastEvents() {
				m, err := show(n, &p.of.names)
				if err != nil {
					return nil, err
				}
				all = append(all, m)
			}
		}
		return json.Marshal(all)
	}}}
}

// lastEvents returns the last event of each partial match. Partial matches with the same events count as one.
func (p *partials[T]) lastEvents() (last []*node[T]) {
	seen := map[*node[T]]bool{nil: true}
	add := func(n *node[T]) {
		if !seen[n] {
			seen[n], last = true, append(last, n)
		}
	}
	for _, c := range p.done {
		add(c.node)
	}
	for _, o := range p.open {
		add(o.node)
	}
	return last
}
