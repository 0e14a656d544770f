// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/millrace/millrace/connect"
)

// The names of the plugins that only pipelines use.
const (
	routePlugin      = "PipelineRoute"
	guardPlugin      = "PipelineGuard"
	topicSourceClass = "topic-source"
	topicSinkClass   = "topic-sink"
)

// with returns the user's plugins plus the plugins that only pipelines use.
func (p *pipeline) with(source topicSource) connect.Plugins {
	return slices.Concat(p.plugins, connect.Plugins{
		{Name: routePlugin, Value: route{}},
		{Name: guardPlugin, Value: guard{}},
		{Name: "topic", Value: source},
		{Name: "topic", Value: reader{}},
	})
}

// route is a transform that sends all records to one topic.
type route struct {
	To string `connect:"to"`
}

func (t route) Step() (connect.Step, error) {
	return func(r *connect.Record) (bool, error) {
		r.Topic = t.To
		return true, nil
	}, nil
}

// guard is a transform that checks each record's topic. Normally the topic must match Regex, the topics that the sink
// reads. If Refuse is set, Regex stands for the pipeline's input topics, and the topic must not match.
type guard struct {
	Regex  string `connect:"regex"`
	Refuse bool   `connect:"refuse"`
}

func (g guard) Step() (connect.Step, error) {
	topics, err := wholeMatch(g.Regex)
	passed := "\x00"
	return func(r *connect.Record) (bool, error) {
		switch {
		case r.Topic == passed:
		case topics.MatchString(r.Topic) != g.Refuse:
			passed = r.Topic
		case g.Refuse:
			return false, fmt.Errorf("the record would go to topic %s, which the pipeline reads", r.Topic)
		default:
			return false, fmt.Errorf("the record would go to topic %s, which the sink does not read: give the sink topics or topics.regex", r.Topic)
		}
		return true, nil
	}, err
}

func wholeMatch(regex string) (*regexp.Regexp, error) { return regexp.Compile("^(?:" + regex + ")$") }
