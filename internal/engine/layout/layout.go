// SPDX-License-Identifier: Apache-2.0

// Package layout describes which topics and stores an application has, and how keys find their partitions in them. The
// application keeps the description in a topic, so that package rescale works without the program.
// docs/reference/rescale.md has the format.
package layout

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// Version is that of the format.
const Version = 1

// A Layout describes an application as it was last started.
type Layout struct {
	Version   int               `json:"version"`
	Sources   map[string]Source `json:"sources"` // by topic
	Stores    []Store           `json:"stores"`
	Internals []plan.Internal   `json:"internals"`
	Groups    [][]string        `json:"groups"` // of sources whose records meet in a store
	// Fields has, by changelog or repartition topic, the encodings that its records may be written with.
	Fields map[string][]plan.EncodingDescription `json:"fields,omitempty"`

	// Rescaled are the inputs of stores that were rescaled since the last start.
	Rescaled []string `json:"rescaled,omitempty"`
	Past
}

// A Past is what rescales have left behind. Starts keep it.
type Past struct {
	Partitioner partitioning.Partitioner `json:"partitioner,omitempty"` // of the producers
	// Grown has the offsets of inputs before which records lie as an earlier number of partitions has put them.
	Grown map[string][]int64 `json:"grown,omitempty"`
}

// A Source is a topic that tasks read.
type Source struct {
	Sub        string     `json:"sub"`
	Partitions int32      `json:"partitions"`
	Internal   bool       `json:"internal,omitempty"`
	Reset      plan.Reset `json:"reset,omitzero"`
	Place      Place      `json:"place"`
}

// A Store is one with a changelog.
type Store struct {
	Name      string    `json:"name"`
	Changelog string    `json:"changelog"`
	Rows      plan.Rows `json:"rows"`
	Place     Place     `json:"place"`
}

// A Place says how keys find their partition: as those of a source, without so many bytes at their end.
type Place struct {
	Like   string `json:"like"`
	Suffix int    `json:"suffix,omitempty"`
}

// Equal reports whether two layouts say the same.
func (l *Layout) Equal(other *Layout) bool {
	a, _ := json.Marshal(l) // of plain values
	b, _ := json.Marshal(other)
	return bytes.Equal(a, b)
}

// Group returns the sources whose records meet those of a topic in a store, itself among them; none if it reaches no store.
func (l *Layout) Group(topic string) []string {
	for _, g := range l.Groups {
		if slices.Contains(g, topic) {
			return g
		}
	}
	return nil
}
