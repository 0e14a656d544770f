// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// ErrInvalid means that a record is invalid, either in itself or for the image it was applied to.
var ErrInvalid = errors.New("invalid metadata record")

// An Image is the metadata after a number of records. Callers must not modify it.
type Image struct {
	Offset         int64 // the number of records that were applied
	ClusterID      string
	Incarnation    int32  // identifies a start of the broker, and grows with each; see [Image.nextStart]
	NextProducerID int64  // lower ids may have been handed out
	DecoyKey       []byte // a secret: see the record [DecoyKey]

	Topics   Table[Topic]   // by name
	Users    Table[User]    // by name
	ACLs     Table[ACL]     // by [ACL.Key]
	Quotas   Table[Quota]   // by [Entity.Key]
	Features Table[Feature] // by name; only features whose level was set

	NodeConfigs    map[string]string
	ClusterConfigs map[string]string
	GroupConfigs   Table[Configs] // by name
	ClientMetrics  Table[Configs] // by name

	// Only a cluster has these:
	Brokers       Table[Broker]    // by id
	Partitions    Table[Partition] // by topic id and index
	BrokerConfigs Table[Configs]   // by id, in place of NodeConfigs

	topicNames Table[string] // topic names by topic id
}

// A Record is one change of the metadata. [kinds] lists the types.
type Record interface {
	// apply modifies an image that is not shared yet.
	apply(m *Image) error
}

// Apply returns the image after all records, or an [ErrInvalid]. The image keeps the records' maps and slices.
func (m *Image) Apply(records ...Record) (*Image, error) {
	next := *m
	for _, r := range records {
		if err := r.apply(&next); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		next.Offset++
	}
	return &next, nil
}

// checkNames rejects names that are not UTF-8, because JSON would not preserve them.
func checkNames(names ...string) error {
	for _, name := range names {
		if !utf8.ValidString(name) {
			return fmt.Errorf("the name %.100q is not UTF-8", name)
		}
	}
	return nil
}
