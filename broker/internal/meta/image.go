// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// ErrInvalid says that a record makes no sense, or none in the image that it was applied to.
var ErrInvalid = errors.New("invalid metadata record")

// An Image is the metadata after a number of records. Callers must not modify it.
type Image struct {
	Offset         int64 // the number of records that were applied
	ClusterID      string
	Incarnation    int32  // grows with each start, see [Image.nextStart]
	NextProducerID int64  // ids below it may have been given out
	DecoyKey       []byte // a secret: see the record [DecoyKey]

	Topics   Table[Topic]   // by name
	Users    Table[User]    // by name
	ACLs     Table[ACL]     // by [ACL.Key]
	Quotas   Table[Quota]   // by [Entity.Key]
	Features Table[Feature] // by name: those whose level was set

	NodeConfigs    map[string]string
	ClusterConfigs map[string]string
	GroupConfigs   Table[Configs] // by name
	ClientMetrics  Table[Configs] // by name

	// Only a cluster has these:
	Brokers       Table[Broker]    // by id
	Partitions    Table[Partition] // by topic id and index
	BrokerConfigs Table[Configs]   // by id, in place of NodeConfigs

	topicNames Table[string] // by id
}

// A Record is one change of the metadata. [kinds] lists the types.
type Record interface {
	// apply changes an image that nobody else has yet.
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

// checkNames refuses names that the file could not give back as they are.
func checkNames(names ...string) error {
	for _, name := range names {
		if !utf8.ValidString(name) {
			return fmt.Errorf("the name %.100q is not UTF-8", name)
		}
	}
	return nil
}
