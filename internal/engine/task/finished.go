// SPDX-License-Identifier: Apache-2.0

package task

// Finished reports whether offset metadata comes from a task that has begun to finish, and so takes no further input.
func Finished(metadata string) bool {
	m, _ := decodeTimes(metadata)
	return namedTimes(m.observed).of(finishedName) > 0
}
