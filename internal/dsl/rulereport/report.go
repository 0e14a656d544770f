// SPDX-License-Identifier: Apache-2.0

package rulereport

import (
	"cmp"
	"encoding/json/jsontext"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/rulebook"
)

// A Detection has the rules of one [Detector], as one or more instances see them.
type Detection struct {
	Name      string `json:"name"`
	Topic     string `json:"topic"`
	Instances int    `json:"instances"` // the number of those that have reported
	Rules     []Rule `json:"rules"`     // in order of name
}

// A Rule is the status of a rule, with the sums of the instances' counts.
type Rule struct {
	rulebook.Status
	// Read is the number of instances that have read the rule's last record.
	Read int `json:"read"`
	// History and Recent, the latest first, are only in a report on one rule.
	History []rulebook.Version `json:"history,omitempty"`
	Recent  []Match            `json:"recent,omitempty"`
}

// A Match is a recent match of a rule.
type Match struct {
	Key     jsontext.Value `json:"key"`
	Version int64          `json:"version"`
	Time    int64          `json:"time"`
}

// The most versions and matches of a rule that a report has.
const (
	maxHistory = 20
	maxRecent  = 10
)

// Report returns what a book knows. If only is not empty, the report has the details of that rule, and no other rule.
func (d Detector) Report(book *rulebook.Book, only string, now time.Time) (Detection, error) {
	all, err := book.List(now.UnixMilli())
	if err != nil {
		return Detection{}, err
	}
	report := Detection{Name: d.Name, Topic: d.Topic, Instances: 1}
	for _, status := range all {
		r := Rule{Status: status, Read: 1}
		if status.Name == only {
			if r.History, err = book.History(only, maxHistory); err != nil {
				return Detection{}, err
			}
			for _, m := range status.Recent {
				r.Recent = append(r.Recent, Match{d.Key(m.Key), m.Version, m.Time})
			}
		}
		if only == "" || status.Name == only {
			report.Rules = append(report.Rules, r)
		}
	}
	return report, nil
}

// Key returns an encoded key of the detector's input as JSON.
func (d Detector) Key(encoded []byte) jsontext.Value {
	key, err := d.Node.Stores[0].Shown.Keys.ToJSON(encoded)
	if err != nil {
		key, _ = jsontext.AppendQuote(nil, encoded) // invalid UTF-8 is replaced
	}
	return key
}

// Add adds the report of another instance.
func (d *Detection) Add(other Detection) {
	rules := map[string]Rule{}
	for _, r := range slices.Concat(d.Rules, other.Rules) {
		if known, ok := rules[r.Name]; ok {
			r = merge(known, r)
		}
		rules[r.Name] = r
	}
	d.Instances += other.Instances
	d.Rules = slices.SortedFunc(maps.Values(rules), func(a, b Rule) int { return cmp.Compare(a.Name, b.Name) })
}

// merge takes the state from the instance that has read further. During an upgrade two instances may judge one record
// differently, and the rejection then counts.
func merge(a, b Rule) Rule {
	if b.Offset > a.Offset || b.Offset == a.Offset && b.Rejected != nil {
		a, b = b, a
	}
	if a.Offset == b.Offset {
		a.Read += b.Read
	}
	a.Matches, a.Dropped, a.Failures = a.Matches+b.Matches, a.Dropped+b.Dropped, a.Failures+b.Failures
	a.LastFailure, a.MissedUntil = cmp.Or(a.LastFailure, b.LastFailure), max(a.MissedUntil, b.MissedUntil)
	a.Recent = slices.Concat(a.Recent, b.Recent)
	slices.SortStableFunc(a.Recent, func(a, b Match) int { return cmp.Compare(b.Time, a.Time) })
	a.Recent = a.Recent[:min(len(a.Recent), maxRecent)]
	return a
}
