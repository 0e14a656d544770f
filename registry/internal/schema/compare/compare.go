// SPDX-License-Identifier: Apache-2.0

// Package compare walks the graphs of two schemas side by side, and collects the places where a rule fails.
//
// The verdict on each pair of nodes is cached, so a shared type is compared once. A pair that recurs while it is being
// decided is assumed to fit. If it then fails, the positive verdicts reached in the meantime are discarded. A failure
// is final, so the work is polynomial.
package compare

import (
	"fmt"
	"slices"
	"strings"
)

// The limits of one comparison.
const (
	maxSteps     = 20_000_000
	stepsPerPair = 10 // a pair takes memory as well as time
	maxDepth     = 50_000
	maxFindings  = 100
	maxText      = 500 // bytes of a place or a cause
)

type verdict uint8

const (
	unknown verdict = iota
	deciding
	assumed // deciding, and another verdict relies on it
	fits
	fails
	reported // fails, and is among the findings
)

type pair[N comparable] struct{ reader, writer N }

// A Rule checks one pair of nodes by calling the methods of the Walk. It may be called more than once per pair. A pair
// must never fail because another pair fits.
type Rule[N comparable] func(walk *Walk[N], reader, writer N)

// A Walk is one comparison of two schemas.
type Walk[N comparable] struct {
	rule     Rule[N]
	verdicts map[pair[N]]verdict
	fitting  []pair[N] // in the order of their verdicts
	steps    int
	depth    int  // active calls of Fits; findings are recorded only at depth 0
	failed   bool // of the innermost call of Fits
	path     []string
	findings []string
}

// Run returns the findings of rule for two schemas.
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

// Compare requires that a pair fits. The pair lies at path below the current one. A pair that occurs in several places
// is reported at the first.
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

// At is a path below the current pair.
type At []string

// Fail fails the current pair, with an error type and a cause.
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
