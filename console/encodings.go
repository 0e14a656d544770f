// SPDX-License-Identifier: Apache-2.0

package console

import (
	"math"
	"slices"

	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// encodings returns a function that finds a topic's encodings, from a source, sink or store of that topic.
func encodings(p *plan.Plan) func(topic string) cluster.Encodings {
	return func(topic string) cluster.Encodings {
		for _, sub := range slices.Concat(p.Subs, p.Globals) {
			for _, n := range sub.Nodes {
				if n.Reads(topic) || n.Kind == plan.Sink && n.Topic == topic {
					return cluster.Encodings{Keys: n.Keys, Values: n.Values}
				}
			}
			for _, store := range sub.Stores {
				if p.Changelog(store.Name) == topic {
					return changelogEncodings(store)
				}
			}
		}
		return cluster.Encodings{}
	}
}

// changelogEncodings returns the encodings of a store's changelog. They are zero for an operator's internal state.
func changelogEncodings(store *plan.Store) (e cluster.Encodings) {
	codec, ok := store.Empty().(statestore.Readable)
	if !ok || store.Shown != nil {
		return e
	}
	e.Keys, e.Values = codec.Texts()
	if codec.Kind() == statestore.KindKeyValue {
		return e
	}
	placeOf := codec.Places(statestore.Span{From: math.MinInt64, To: math.MaxInt64})
	e.Split = func(record []byte) ([]byte, *cluster.Window, bool) {
		place, ok, err := placeOf(record)
		if !ok || err != nil {
			return nil, nil, false
		}
		key, start, end, err := codec.Split(place)
		if codec.Kind() != statestore.KindSession { // the record may be a slice of a window, which ends earlier
			end = 0
		}
		return key, &cluster.Window{Start: start, End: end}, err == nil
	}
	return e
}
