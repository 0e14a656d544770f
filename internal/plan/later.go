// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"errors"
	"fmt"
	"time"
)

// Later is the part of a [Policy] that stores failed records and retries them after a wall-clock delay.
type Later struct {
	Waits     []time.Duration // before the second attempt, the third, and so on
	Store     string          // name of the store, if Named
	Named     bool
	Unordered bool // a record does not wait for an earlier failed record of its key
	Most      int  // maximum number of waiting records per task
}

// Check validates the settings.
func (l *Later) Check() error {
	if len(l.Waits) == 0 {
		return errors.New("the policy needs RetryLater with at least one wait; Unordered, StoredIn and MaxWaiting are options of it")
	}
	for _, wait := range l.Waits {
		if wait < time.Millisecond {
			return fmt.Errorf("RetryLater: the wait %s is less than a millisecond", wait)
		}
	}
	if l.Most < 1 {
		return fmt.Errorf("RetryLater: MaxWaiting is %d, at least 1 is needed", l.Most)
	}
	return nil
}

// Check returns an error for a policy that cannot be an application-wide default.
func (p Policies) Check() error {
	for stage, field := range [...]string{Decoding: "OnDecodeError", Processing: "OnProcessError", Producing: "OnProduceError"} {
		if p[stage].Later != nil {
			return fmt.Errorf("%s: RetryLater needs a store in the topology, so it cannot be a default policy: pass it to an operator's OnError", field)
		}
	}
	return nil
}

// Retries is the interface through which an operator with delayed retries uses its task.
type Retries interface {
	// Waiting reports the number of waiting records to the task.
	Waiting(records int)
	// Postponed counts and logs a failure of the current record, which is retried after wait.
	Postponed(cause error, wait time.Duration)
	// EnterAnew is called before a record is retried, and the function leave afterwards. In between, results are
	// ordered by their own timestamps.
	EnterAnew() (leave func())
	// Overdue reports whether the operator should stop retrying for now, and let the task return to its caller.
	Overdue() bool
	// MaxRow returns the maximum size in bytes of a value in the changelog of a store, assuming short keys.
	MaxRow(store string) int
}
