// SPDX-License-Identifier: Apache-2.0

// Package compare walks the graphs of a reader's and a writer's schema side by side, and collects the places where a
// compatibility rule fails. A pair of nodes "fits" if the rule holds for it.
//
// The verdict on each pair is cached, so a shared type is compared once. In a recursive schema, a pair can come up
// again while it is still being decided, and is then assumed to fit. If the assumption proves wrong, the pairs that
// were found to fit in the meantime are forgotten. Failures are never forgotten, which keeps the work polynomial.
package compare

import (
	"fmt"
	"slices"
	"strings"
)

// The limits of one comparison.
const (
	maxSteps     = 20_000_000
	stepsPerPair = 10 // a new pair counts as this many steps, because it also takes memory
	maxDepth     = 50_000
	maxFindings  = 100
	maxText      = 500 // the most bytes of a finding's path, and of its cause
)

type verdict uint8

const (
	unknown verdict = iota
	deciding
	assumed // still deciding, and another verdict has assumed that the pair fits
	fits
	fails
	reported // the pair fails, and is already among the findings
)

type pair[N comparable] struct{ reader, writer N }

// A Rule checks one pair of nodes by calling the methods of the Walk. It may be called more than once per pair. It must
// never fail a pair because another pair fits, since that other verdict may be only an assumption.
type Rule[N comparable] func(walk *Walk[N], reader, writer N)

// A Walk is one comparison of two schemas.
type Walk[N comparable] struct {
	rule     Rule[N]
	verdicts map[pair[N]]verdict
	fitting  []pair[N] // the pairs found to fit, in the order in which they were decided
	steps    int
	depth    int  // the number of active calls of Fits; findings are recorded only at 0
	failed   bool // the pair of the innermost call of Fits has failed
	path     []string
	findings []string
}

// Run applies a rule to the root nodes of two schemas, and returns the findings: one message for each failure.
func Run[N comparable](reader, writer N, rule Rule[N]) []string {
	w := &Walk[N]{rule: rule, verdicts: map[pair[N]]verdict{}}
	w.Compare(reader, writer)
	if w.steps > maxSteps {
		return []string{fmt.Sprintf("TOO_COMPLEX at #/: the comparison needs more than %d steps or %d levels", maxSteps, maxDepth)}
	}
	return w.findings
}

// Spend counts n steps of work, and reports whether the comparison is still within its limit.
func (w *Walk[N]) Spend(n int) bool {
	w.steps += n
	return w.steps <= maxSteps
}

// Fits reports whether the rule holds for a pair. It records no finding.
func (w *Walk[N]) Fits(reader, writer N) bool {
	p := pair[N]{reader, writer}
	if w.depth > maxDepth {
		w.Spend(maxSteps)
	}
	if !w.Spend(1) {
		return false
	}
	switch v := w.verdicts[p]; v {
	case unknown:
		return w.decide(p)
	case deciding, assumed:
		w.verdicts[p] = assumed
		return true
	default:
		return v == fits
	}
}

func (w *Walk[N]) decide(p pair[N]) bool {
	w.Spend(stepsPerPair)
	outer, before := w.failed, len(w.fitting)
	w.verdicts[p], w.failed = deciding, false
	w.depth++
	w.rule(w, p.reader, p.writer)
	w.depth--
	failed := w.failed
	w.failed = outer
	if !failed {
		w.verdicts[p], w.fitting = fits, append(w.fitting, p)
		return true
	}
	if w.verdicts[p] == assumed {
		for _, q := range w.fitting[before:] {
			delete(w.verdicts, q)
		}
		w.fitting = w.fitting[:before]
	}
	w.verdicts[p] = fails
	return false
}

// Compare checks a nested pair of nodes, and fails the current pair unless the nested pair fits. The path leads from
// the current pair to the nested one. A pair that occurs in several places is reported only at the first.
func (w *Walk[N]) Compare(reader, writer N, path ...string) {
	if w.depth > 0 {
		w.failed = w.failed || !w.Fits(reader, writer)
		return
	}
	p := pair[N]{reader, writer}
	if len(w.findings) == maxFindings || w.Fits(reader, writer) || w.verdicts[p] == reported || !w.Spend(stepsPerPair) {
		return
	}
	w.verdicts[p] = reported
	w.path = append(w.path, path...)
	w.rule(w, reader, writer)
	w.path = w.path[:len(w.path)-len(path)]
}

// An At is a path in the schema, relative to the current pair.
type At []string

// Fail marks the current pair as failing. The finding has the given error type and path, and the formatted cause.
func (w *Walk[N]) Fail(errorType string, at At, format string, args ...any) {
	if w.depth > 0 {
		w.failed = true
	} else if len(w.findings) < maxFindings {
		place := "#/" + strings.Join(slices.Concat(w.path, at), "/")
		w.findings = append(w.findings, errorType+" at "+shorten(place)+": "+shorten(fmt.Sprintf(format, args...)))
	}
}

func shorten(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText/2]+"..."+s[len(s)-maxText/2:], "")
}
