// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"math"
)

// LastTime is the latest time that a record may have, in ms since the Unix epoch. Adding the size, gap, grace period
// and retention of a window or join to it cannot overflow: each is a time.Duration, so less than 1<<44 ms.
const LastTime int64 = math.MaxInt64 - 1<<50

// CheckTime returns an error if a record's timestamp is negative or later than LastTime.
func CheckTime(ts int64) error {
	switch {
	case ts < 0:
		return fmt.Errorf("timestamp %d is negative", ts)
	case ts > LastTime:
		return fmt.Errorf("timestamp %d is out of range: the latest is %d", ts, LastTime)
	}
	return nil
}
