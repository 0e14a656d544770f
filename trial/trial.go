// SPDX-License-Identifier: Apache-2.0

// Package trial has the options and the report of a trial: a run of a new version over the history of a deployed
// application, which finds the results that differ. Start one with millrace.Trial, or with the flag --trial. A
// trial can also find the matches that a [Rule] would have had.
package trial

import (
	"encoding/json/jsontext"
	"errors"
	"slices"
	"time"
)

// ErrNothingCompared means that a trial has found no row that both versions have settled, so it proves nothing.
var ErrNothingCompared = errors.New("the trial has compared no rows")

// Options configure a trial.
type Options struct {
	// From excludes the rows with an earlier timestamp. Input is skipped only if no later row can depend on it. Default:
	// all retained history.
	From time.Time
	// Until excludes the rows with this or a later timestamp. Default: up to the deployed version's position.
	Until time.Time
	// Savepoint is the directory of a snapshot (millrace app snapshot). The new version starts with its state, and replays
	// only the later input. Default: the new version starts without state.
	Savepoint string
	// Calls lets MapValuesAsync call its function. Default: the results that depend on such calls are not compared.
	Calls bool
	// OnDifference is called for each row that differs. An error ends the trial. Default: none.
	OnDifference func(Difference) error
	// Rule makes the trial find the matches of a rule, in place of differences. From and Until then bound the events,
	// and Savepoint must be empty. Default: none.
	Rule *Rule
	// OnMatch is called for each match of Rule, in order of time and key. An error ends the trial. Default: none.
	OnMatch func(Match) error
}

// A Report is the outcome of a trial.
type Report struct {
	Application string   `json:"application"`
	Records     int64    `json:"records"` // the input records that were replayed
	Results     []Result `json:"results"`
	Notes       []string `json:"notes"` // the reasons why the replay may differ from the past
	// Matches replaces Results in the trial of a rule.
	Matches *Matches `json:"matches,omitzero"`
}

// Differs reports whether any row differs.
func (r Report) Differs() bool {
	return slices.ContainsFunc(r.Results, func(r Result) bool { return r.Differences() > 0 })
}

// A Result is the comparison of one output topic or store. A row is a record of a stream, or the last value of a key.
type Result struct {
	Name  string `json:"name"`
	Store bool   `json:"store"` // false: a topic
	ByKey bool   `json:"byKey"` // a row is the last value of a key
	// Skipped is the reason why nothing was compared, or "".
	Skipped string `json:"skipped,omitempty"`

	Equal   int64 `json:"equal"`
	Changed int64 `json:"changed"`
	Missing int64 `json:"missing"` // only the deployed version has the row
	Added   int64 `json:"added"`   // only the new version has the row

	// Pending rows depend on input that the deployed version was still processing.
	Pending int64 `json:"pending"`
	// Outside rows are not in the range of the trial, or have expired on one side.
	Outside int64 `json:"outside"`
	// Duplicates are records that an at-least-once deployment has written more than once.
	Duplicates int64 `json:"duplicates"`

	// Examples has the first three differences of each kind, in the order of their keys.
	Examples []Difference `json:"examples"`
}

// Differences returns the number of changed, missing and added rows.
func (r Result) Differences() int64 { return r.Changed + r.Missing + r.Added }

// A Kind says how a row differs.
type Kind string

// The kinds of difference.
const (
	Changed Kind = "changed"
	Missing Kind = "missing"
	Added   Kind = "added"
)

// A Difference is a row that differs. Keys and values are JSON, as the new version's serdes decode them. Bytes that they
// cannot decode are {"$bytes": "..."}, in Base64.
type Difference struct {
	Name      string         `json:"name"`
	Store     bool           `json:"store"`
	Kind      Kind           `json:"kind"`
	Key       jsontext.Value `json:"key"`
	Timestamp int64          `json:"timestamp"`         // of the new version's row, if it has one; ms since the Unix epoch
	Deployed  jsontext.Value `json:"deployed,omitzero"` // nil if the row is added
	New       jsontext.Value `json:"new,omitzero"`      // nil if the row is missing
}
