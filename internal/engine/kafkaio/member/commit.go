// SPDX-License-Identifier: Apache-2.0

package member

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/assign"
)

// A Commit tracks the ownership of partitions while their offsets are being committed. An offset may be committed only
// if the member has owned its partition continuously. If the member lost a partition and got it back, another member
// may have committed in between, and the old offset would move the group backwards.
type Commit struct {
	core  *Core
	terms map[assign.Partition]int
}

// Commit begins a commit of the given partitions, ignoring any that the member does not own.
func (c *Core) Commit(parts ...assign.Partition) *Commit {
	k := &Commit{c, map[assign.Partition]int{}}
	for _, p := range parts {
		if term, ok := c.owned[p]; ok {
			k.terms[p] = term
		}
	}
	return k
}

// Holds reports whether the member may still commit a partition's offset.
func (k *Commit) Holds(p assign.Partition) bool {
	term, ok := k.terms[p]
	return ok && k.core.owned[p] == term
}

// A Verdict is what to do with a commit after the coordinator's response.
type Verdict int

// The verdicts.
const (
	Done   Verdict = iota
	Again          // retry after a backoff, for the partitions that are still owned
	Fenced         // another process has the same instance id, so this one must stop
	Failed
)

// Judge returns the verdict for a partition's commit error. Errors caused by a rebalance or a coordinator move are
// temporary: a commit that was in flight when its generation ended is retried in the next one, as long as its
// partitions are still owned.
func Judge(err error) Verdict {
	switch {
	case err == nil:
		return Done
	case errors.Is(err, kerr.FencedInstanceID):
		return Fenced
	case kerr.IsRetriable(err), errors.Is(err, kerr.RebalanceInProgress),
		errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.UnknownMemberID),
		errors.Is(err, kerr.ConcurrentTransactions): // the previous transaction is still ending
		return Again
	}
	return Failed
}
