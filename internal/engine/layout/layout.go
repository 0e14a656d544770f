// SPDX-License-Identifier: Apache-2.0

// Package layout describes an application's topics and stores, and how keys are partitioned in each. The application
// saves this description in a topic, so that package rescale can work without the program. docs/reference/rescale.md
// specifies the format.
package layout

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// Version is the version of the format.
const Version = 1

// A Layout describes an application as it was last started.
type Layout struct {
	Version   int               `json:"version"`
	Sources   map[string]Source `json:"sources"` // by topic
	Stores    []Store           `json:"stores"`
	Internals []plan.Internal   `json:"internals"`
	Groups    [][]string        `json:"groups"` // co-partitioned sources, whose records meet in a store
	// Fields has, by changelog or repartition topic, the encodings that its records may be written with.
	Fields map[string][]plan.EncodingDescription `json:"fields,omitempty"`
	// Outputs is nil in the layout of an older release.
	Outputs *Outputs `json:"outputs,omitempty"`
	// ReachMs is [plan.Plan.LongestReach]; nil: the layout is from a release that did not describe the reach.
	ReachMs *int64 `json:"reachMs,omitempty"`
	// OwnTime is true if the program takes event times from the contents of records, or may do so. Nil: the layout is
	// from a release that did not describe this, and that ignores Merged.
	OwnTime *bool `json:"ownTime,omitempty"`

	// Rescaled lists the inputs of stores that were rescaled since the last start.
	Rescaled []string `json:"rescaled,omitempty"`
	Past
}

// A Past holds what earlier rescales (changes of the partition counts) have recorded. It is preserved across starts.
type Past struct {
	Partitioner partitioning.Partitioner `json:"partitioner,omitempty"` // the partitioner that the inputs' producers use
	// Grown has, by input topic and partition, the offset before which records were partitioned with an earlier
	// partition count.
	Grown map[string][]int64 `json:"grown,omitempty"`
	// Merged has the times of windows in tasks that were merged.
	Merged Merges `json:"merged,omitempty"`
}

// A Source is a topic that tasks read.
type Source struct {
	Sub        string     `json:"sub"`
	Partitions int32      `json:"partitions"`
	Internal   bool       `json:"internal,omitempty"`
	Reset      plan.Reset `json:"reset,omitzero"`
	Place      Place      `json:"place"`
	// Written is true if the topic is also an output of the application.
	Written bool `json:"written,omitempty"`
	// Remembered lists the stores whose rows may depend on arbitrarily old records of the topic.
	Remembered []string `json:"remembered,omitempty"`
}

// A Store is a store with a changelog.
type Store struct {
	Name      string    `json:"name"`
	Changelog string    `json:"changelog"`
	Rows      plan.Rows `json:"rows"`
	Place     Place     `json:"place"`
}

// A Place describes how the keys of a source or store are partitioned. They are partitioned in the same way as the keys
// of the topic that Like names, except that the last Suffix bytes of each key are not hashed.
type Place struct {
	Like   string `json:"like"`
	Suffix int    `json:"suffix,omitempty"`
}

// Equal reports whether two layouts are the same.
func (l *Layout) Equal(other *Layout) bool {
	a, _ := json.Marshal(l) // plain values cannot fail to marshal
	b, _ := json.Marshal(other)
	return bytes.Equal(a, b)
}

// Group returns the sources that are co-partitioned with a topic, including the topic itself. It returns nil if the
// topic's records reach no store.
func (l *Layout) Group(topic string) []string {
	for _, g := range l.Groups {
		if slices.Contains(g, topic) {
			return g
		}
	}
	return nil
}
