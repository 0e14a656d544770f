// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// CheckWindowSizes reports a topology error if the sides of a join have time windows of different sizes. Such windows
// would match wrongly, because an encoded key holds only its window's start. The arguments left and right are the names
// of the sides' key serdes.
func CheckWindowSizes(t *processor.Topology, left, right string) {
	if l, r := windowSize(left), windowSize(right); l != 0 && r != 0 && l != r {
		plan.GraphOf(t).Fail(plan.Site(), "the sides of the join have windows of different sizes, %s and %s, so their keys are never equal: "+
			"use one size, or compute the larger window from the smaller one, in JoinForeign or SelectKey", l, r)
	}
}

// windowSize parses the window size from the name of a window.Keys serde, as window.TimeSpec.Size would return it. It
// returns 0 for other names.
func windowSize(keys string) time.Duration {
	if !strings.HasPrefix(keys, "window(") {
		return 0
	}
	size, _, _ := strings.Cut(strings.TrimSuffix(keys[strings.LastIndex(keys, ",")+1:], ")"), " ")
	if ms, err := strconv.ParseInt(size, 10, 64); err == nil {
		return plan.Ms(ms)
	}
	const day = 24 * time.Hour
	return map[string]time.Duration{"days": day, "weeks": 7 * day, "months": 31 * day}[size]
}
