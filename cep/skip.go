// SPDX-License-Identifier: Apache-2.0

package cep

// A Skip is an after-match skip strategy: it says which partial matches are discarded when a match is found. The zero
// value is [NoSkip]. With any other strategy, a match waits for the partial matches that started earlier.
type Skip struct {
	kind  skipKind
	stage string
	must  bool
}

type skipKind uint8

const (
	noSkip skipKind = iota
	skipToNext
	skipPastLast
	skipToFirst
	skipToLast
)

// NoSkip discards nothing: every match is emitted.
var NoSkip = Skip{}

// SkipToNext discards the partial matches that started with the same event as the match.
var SkipToNext = Skip{kind: skipToNext}

// SkipPastLast discards the partial matches that started at or before the last event of the match.
var SkipPastLast = Skip{kind: skipPastLast}

// SkipToFirst discards the partial matches that started before the first event of the named stage.
func SkipToFirst(stage string) Skip { return Skip{kind: skipToFirst, stage: stage} }

// SkipToLast discards the partial matches that started before the last event of the named stage.
func SkipToLast(stage string) Skip { return Skip{kind: skipToLast, stage: stage} }

// OrFail makes it an error if a match has no event of the named stage, or if the event to skip to is the match's first.
// Default: such a match discards nothing.
func (s Skip) OrFail() Skip {
	s.must = true
	return s
}
