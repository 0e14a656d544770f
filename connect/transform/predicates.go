// SPDX-License-Identifier: Apache-2.0

package transform

import "github.com/millrace/millrace/connect"

// filter is the transform "Filter". It drops every record that it receives, because the worker passes it only the
// records that match the configured predicate.
type filter struct{}

func (filter) Step() (connect.Step, error) {
	return func(*connect.Record) (bool, error) { return false, nil }, nil
}

type hasHeaderKey struct {
	Name string `connect:"name,required" doc:"The name of the header."`
}

func (p hasHeaderKey) Test() (func(*connect.Record) bool, error) {
	return func(r *connect.Record) bool {
		_, ok := r.Headers.Get(p.Name)
		return ok
	}, nil
}

type recordIsTombstone struct{}

func (recordIsTombstone) Test() (func(*connect.Record) bool, error) {
	return func(r *connect.Record) bool { return r.Value == nil }, nil
}

type topicNameMatches struct {
	Pattern string `connect:"pattern,required" doc:"A regular expression that the whole topic must match."`
}

func (p topicNameMatches) Test() (func(*connect.Record) bool, error) {
	whole, err := compileWhole("pattern", p.Pattern)
	if err != nil {
		return nil, err
	}
	last, matches := "", whole.MatchString("")
	return func(r *connect.Record) bool {
		if r.Topic != last {
			last, matches = r.Topic, whole.MatchString(r.Topic)
		}
		return matches
	}, nil
}
