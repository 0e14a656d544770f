// SPDX-License-Identifier: Apache-2.0

package window

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// A CountSpec defines windows of n records per key. A new window starts with every m-th record of a key, and is
// complete when it has n records or when it times out. [Count] sets n, and [CountSpec.Every] sets m. Records are
// counted in partition order, whatever their timestamps.
//
// It differs from countWindow(n, m) of Flink in three ways:
//   - Flink emits the last n records at every m-th record, so its first results silently cover fewer than n records.
//     Here only complete windows are emitted, unless [OnUpdate] is chosen.
//   - Flink's windows have no timeout, so the last records of an idle key stay in the state and are never emitted. See
//     [CountSpec.OrAfter].
//   - Flink stores n records and reads them all for each result. Here an aggregator that can merge stores n/m partial
//     aggregates.
type CountSpec windowspec.Count

// Count defines consecutive windows of n records: each record is in one window. n must be at least 1.
func Count(n int) CountSpec { return CountSpec(windowspec.NewCount(n)) }

// Every returns s with a window starting every m records, so there is a result every m records over the last n. Each
// record is in n/m windows. m must not exceed n. Default: n.
func (s CountSpec) Every(m int) CountSpec { return CountSpec(windowspec.Count(s).Every(m)) }

// OrAfter returns s with a timeout. When stream time has advanced by d since the first record of a window, the window
// is complete with the records that it has, and the next window starts with the next record. Default: no timeout.
//
// Both the start and the end of the timeout are stream times, not record timestamps, so a late record closes no window.
// A window closes before the record that advances stream time is processed, whatever that record's key is. Stream time
// is committed, so a restart does not change the results.
//
// The state of a key is deleted when all its windows have timed out. Without OrAfter a small row stays for each key.
func (s CountSpec) OrAfter(d time.Duration) CountSpec {
	return CountSpec(windowspec.Count(s).OrAfter(d))
}

// String returns the Go expression that creates s.
func (s CountSpec) String() string { return windowspec.Count(s).String() }

// Check returns an error if s is invalid. A topology that uses s reports the same error.
func (s CountSpec) Check() error { return windowspec.Count(s).Check() }
