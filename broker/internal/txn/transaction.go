// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// A State is the state of a transactional id. The values match Kafka's records.
type State int8

// The states. The package comment has a diagram.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

// stateNames are the names that DescribeTransactions reports.
var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// otherStates are state names that a ListTransactions filter may have, although no id is ever in these states.
var otherStates = [...]string{"Dead", "PrepareEpochFence"}

func (s State) String() string { return stateNames[s] }

// complete reports whether the last transaction, if there was one, has ended.
func (s State) complete() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }

// lastEpoch is the highest epoch that a producer gets. The epoch after it is used only for fencing.
const lastEpoch = math.MaxInt16 - 1

// none marks an absent producer id or epoch.
const none = -1

// A producer is an id and an epoch.
type producer struct {
	id    int64
	epoch int16
}

var noProducer = producer{none, none}

// A transaction is the state of a transactional id.
type transaction struct {
	id       string
	owner    producer // the producer that may use the id
	previous producer // the previous owner, if the client may not know of the change yet; else noProducer
	synced   producer // the owner as last synced to disk
	next     int64    // the owner's new producer id, once this transaction has ended; -1 if none
	timeout  time.Duration
	version  int16 // the client's transaction version; 2 has an epoch per transaction

	state      State
	partitions map[Partition]bool
	started    int64 // ms since the Unix epoch; -1 before the first transaction
	updated    int64 // ms since the Unix epoch

	ends      []int64       // in PrepareCommit: each partition's end offset, sorted by partition
	unsettled *markedCommit // the last commit, if its markers may not be on the disk yet

	restoring bool // the markers of the last commit are being written again after a restart

	ending  *ending   // the commit or abort in progress, or nil
	waiting []request // requests that wait until the markers are written
	lastSeq uint64    // sequence number of the last state record emitted for this id
}

// A markedCommit is a commit whose markers have been appended to the logs.
type markedCommit struct {
	by     producer
	places []Place
}

func newTransaction(id string) *transaction {
	return &transaction{id: id, owner: noProducer, previous: noProducer, next: none, started: none, partitions: make(map[Partition]bool)}
}

// busy reports whether requests must wait for markers.
func (t *transaction) busy() bool { return t.ending != nil || t.restoring }

// sorted returns the partitions in order.
func (t *transaction) sorted() []Partition {
	return slices.SortedFunc(maps.Keys(t.partitions), func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// places returns where the markers of the transaction go.
func (t *transaction) places() []Place {
	places := make([]Place, 0, len(t.partitions))
	for i, p := range t.sorted() {
		place := Place{Partition: p}
		if i < len(t.ends) {
			place.Before = t.ends[i]
		}
		places = append(places, place)
	}
	return places
}
