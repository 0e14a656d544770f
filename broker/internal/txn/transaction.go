// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// A State is that of a transactional id, by the numbers of Kafka's records.
type State int8

// The states, see the package.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

// stateNames are those of DescribeTransactions.
var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// otherStates are names that a filter may have, though no id is ever seen in them.
var otherStates = [...]string{"Dead", "PrepareEpochFence"}

func (s State) String() string { return stateNames[s] }

// complete tells whether the last transaction, if there was one, has ended.
func (s State) complete() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }

// lastEpoch is the last one that a producer id is used with. The one after it only fences.
const lastEpoch = math.MaxInt16 - 1

// none stands for a producer id, or an epoch, that there is not.
const none = -1

// A producer is an id and an epoch.
type producer struct {
	id    int64
	epoch int16
}

var noProducer = producer{none, none}

// A transaction is what is known of a transactional id.
type transaction struct {
	id      string
	owner   producer // who may use it
	before  producer // that owner took the place of, if who had that may not have heard of it; else none
	synced  producer // the owner that the disk knows of
	next    int64    // the producer id that takes over once the transaction has ended, -1: the same
	timeout time.Duration
	version int16 // of the transactions that its client speaks: 2 has an epoch for each

	state      State
	partitions map[Partition]bool
	started    int64 // ms since the Unix epoch, -1: there was none yet
	updated    int64 // ms since the Unix epoch

	ends      []int64  // in PrepareCommit: where the logs of partitions, in their order, ended
	unsettled *settled // the last commit, if its markers may not be on the disk yet

	restoring bool // the markers of unsettled are being written again, after a restart

	ending  *ending   // what is done to end the transaction; nil: nothing
	waiting []request // that came meanwhile
	lastSeq uint64    // number of the last record emitted for it
}

// settled is a commit whose markers are in the logs.
type settled struct {
	by     producer
	places []Place
}

func newTransaction(id string) *transaction {
	return &transaction{id: id, owner: noProducer, before: noProducer, next: none, started: none, partitions: make(map[Partition]bool)}
}

// busy reports whether requests must wait for markers.
func (t *transaction) busy() bool { return t.ending != nil || t.restoring }

// sorted returns the partitions in order.
func (t *transaction) sorted() []Partition {
	return slices.SortedFunc(maps.Keys(t.partitions), func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// places are where the markers of the transaction go.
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
