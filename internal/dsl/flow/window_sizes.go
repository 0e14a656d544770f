// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// CheckWindowSizes notes an error if the sides of a join, whose key encodings have the names left and right, have time windows
// of different sizes. An encoded key has only the start of its window, so they would meet wherever they start together.
func CheckWindowSizes(t *processor.Topology, left, right string) {
	if l, r := windowSize(left), windowSize(right); l != 0 && r != 0 && l != r {
		plan.GraphOf(t).Fail(plan.Site(), "the sides of the join have windows of different sizes, %s and %s, so their keys are never equal: "+
			"use one size, or compute the larger window from the smaller one, in JoinForeign or SelectKey", l, r)
	}
}

// windowSize returns the size in the name of an encoding of window.Keys, as window.TimeSpec.Size has it, and 0 for other names.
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
